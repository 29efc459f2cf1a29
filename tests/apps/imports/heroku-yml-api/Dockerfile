FROM golang:1.24 AS production
COPY . /src
