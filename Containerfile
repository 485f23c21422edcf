# SPDX-License-Identifier: Apache-2.0
# Builds an image from this checkout: docs/operate/containers.md
# A release has a smaller one that is used in the same way (packaging/container).
ARG BASE=debian:13-slim
ARG MICROMAMBA=mambaorg/micromamba:2.10.0

FROM $MICROMAMBA AS micromamba

FROM $BASE AS build
WORKDIR /src
COPY --from=micromamba /bin/micromamba /usr/local/bin/
COPY scripts/gcc scripts/packages scripts/
# Debian has no GCC 16. The programs need nothing of it to run.
RUN scripts/packages build && scripts/gcc install /opt/gcc-16
ENV PATH=/opt/gcc-16/bin:$PATH
COPY . .
RUN meson setup build -Dlto=false -Ddebug=false -Dtests=disabled -Ddpdk=disabled && \
    programs="avocado avocadod avocado-cas avocado-las avocado-gateway avocado-hostd avocado-resolver avocado-backup" && \
    ninja -C build $programs && cd build && install -Ds -t /programs $programs && \
    ldd $programs | awk '$2 == "=>" { print "*" $3 }' | sort -u | xargs dpkg-query --search | \
    cut -d: -f1 | sort -u >/packages

FROM $BASE
COPY --from=build /packages /tmp/
# The programs load libcurl only when they need it, so ldd does not list it.
RUN apt-get -qq update && \
    apt-get -qq --no-install-recommends install ca-certificates libcurl4 $(cat /tmp/packages) && \
    rm -rf /var/lib/apt/lists/* /tmp/packages && \
    install -d -m 700 -o 65532 -g 65532 /data
COPY --from=build /programs /usr/bin
COPY LICENSE /usr/share/doc/avocado/
COPY --from=build /src/subprojects/*yyjson-*/LICENSE /usr/share/doc/avocado/copyright.yyjson
ENV AVOCADO_LOG_TO=stderr AVOCADO_REDIS_BIND=0.0.0.0 TMPDIR=/data
USER 65532:65532
WORKDIR /data
VOLUME /data
EXPOSE 6379/tcp
HEALTHCHECK --interval=5s --timeout=5s --start-period=60s CMD ["avocado", "ready"]
ENTRYPOINT ["/usr/bin/avocado"]
CMD ["up", "--foreground", "--durable"]
