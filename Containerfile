# podman build -t rafture . && mkdir -p runs && podman run --privileged -v ./runs:/work/runs rafture run
# Network namespaces, disk faults and clock faults need --privileged. Without it, a proxy stands on each link.
FROM docker.io/library/rust:1.95 AS build
WORKDIR /rafture
COPY . .
RUN cp "$(.ci/build-static)" /usr/local/bin/

FROM docker.io/library/debian:stable-slim
COPY --from=build /usr/local/bin/rafture /usr/local/bin/
WORKDIR /work
ENTRYPOINT ["rafture"]
