module bko.test/tools/referrers

go 1.26.0

tool bko.test/tools/referrers

require github.com/google/go-containerregistry v0.22.1
