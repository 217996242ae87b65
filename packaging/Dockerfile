# docker build -f packaging/Dockerfile -t myelin .
# docker run -p 1883:1883 -p 8883:8883 -p 8884:8884 -p 8090:8090 -v myelin:/data myelin
FROM golang:1.26 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
ARG VERSION
RUN make build VERSION="$VERSION" && mkdir /private /skeleton && mkdir -m 700 /private/data && mkdir -m 1777 /skeleton/tmp

# image.sh builds this stage from the programs of a release.
FROM scratch
LABEL org.opencontainers.image.source=https://github.com/myelin-mqtt/myelin org.opencontainers.image.licenses=Apache-2.0
COPY --from=build /src/bin/myelin /myelin
# Trusted authorities for outgoing TLS connections.
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
# /data, and /tmp for the monitor. COPY keeps the mode of a folder only if it is inside the one that it copies.
COPY --from=build --chown=65532:65532 /private/ /
COPY --from=build /skeleton/ /
USER 65532:65532
VOLUME /data
# `serve --init` keeps myelin.yaml in the working directory, unless MYELIN_CONFIG names another file.
WORKDIR /data
ENV MYELIN_DATA=/data MYELIN_CONTAINER=1
EXPOSE 1883 8083 8090 8883 8884
STOPSIGNAL SIGTERM
ENTRYPOINT ["/myelin"]
CMD ["serve", "--init"]
