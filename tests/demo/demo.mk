# The demos and the screenshots. `make test` reuses all that they compile and install.

PROGRESS := tests/demo/progress.sh

.PHONY: demo demo-apps demo-cluster demo-node demo-host screenshot
.PHONY: demo-executable demo-program demo-tools-node demo-tools-host

demo:
	@tests/demo/run.sh --or-host

demo-apps demo-cluster: demo

# Fails where `make demo` would fall back to the host.
demo-node:
	@tests/demo/run.sh

demo-host:
	@echo 'demo: compiling bko-install, and installing BuildKit (minutes, once) …'
	@$(MAKE) --jobs=2 demo-executable demo-tools-host
	@PATH="$(BKO_CACHE)/bin:$$PATH" tests/demo/host.sh $(TARGET_DIR)/debug/bko-install

screenshot: demo-executable tools
	@PATH="$(BKO_CACHE)/bin:$$PATH" $(NODE) tests/dashboard/browser/screenshot.js $(TARGET_DIR)/debug/bko-install docs/dashboard.png
	@tests/demo/run.sh --screenshot docs/app.png

demo-executable:
	@$(PROGRESS) 'compiling bko-install' cargo build --locked --bin bko-install
demo-program:
	@$(PROGRESS) 'compiling bko-install' cargo build --locked --bin bko-install --test demo
demo-tools-node:
	@$(PROGRESS) 'installing Kubernetes and BuildKit' tests/tools/install.sh demo
demo-tools-host:
	@$(PROGRESS) 'installing BuildKit' tests/tools/install.sh host
