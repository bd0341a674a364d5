# The targets orion and orion-operator are the two images. `make images` builds both.
#
# Each has one program, its shared libraries and the public CA certificates, but no shell or package manager.
# It runs as the user 65532, and writes only to its data directory and /tmp.

# The image that compiles. It needs Rust and a C compiler, and for the profile dist also Python and curl.
ARG BASE_IMAGE=rust:1.100-bookworm

FROM $BASE_IMAGE AS build
# The cargo profile. dist profiles the server and compiles it twice, so release or dev is much faster to build.
ARG PROFILE=dist
WORKDIR /src
COPY . .
RUN --mount=type=cache,target=/usr/local/cargo/registry --mount=type=cache,target=/src/target \
    set -eu; \
    if [ "$PROFILE" = dist ]; then \
      dataplane/dist orion-operator; \
    else \
      cargo build --locked --profile "$PROFILE" --features orion/all --bin orion --bin orion-operator; \
    fi; \
    if [ "$PROFILE" = dev ]; then built=target/debug; else built=target/$PROFILE; fi; \
    for program in orion orion-operator; do \
      root=/out/$program; \
      install -D --strip $built/$program $root/usr/bin/$program; \
      for library in $(ldd $built/$program | grep -oE '/[^ ]+'); do install -D $library $root$library; done; \
      install -D --mode=644 /etc/ssl/certs/ca-certificates.crt $root/etc/ssl/certs/ca-certificates.crt; \
      install --directory --mode=1777 $root/tmp; \
      echo 'hosts: files dns' >$root/etc/nsswitch.conf; \
      echo 'orion:x:65532:65532::/:/' >$root/etc/passwd; \
      echo 'orion:x:65532:' >$root/etc/group; \
    done; \
    mkdir -p /out/volumes/data /out/volumes/objects

FROM scratch AS orion
COPY --from=build /out/orion/ /
# A new named volume takes its owner from the directory that it is mounted on.
COPY --from=build --chown=65532:65532 /out/volumes/ /var/lib/orion/
# The default data directory is relative to this one.
WORKDIR /var/lib/orion
USER 65532:65532
ENTRYPOINT ["/usr/bin/orion"]

FROM scratch AS orion-operator
COPY --from=build /out/orion-operator/ /
USER 65532:65532
ENTRYPOINT ["/usr/bin/orion-operator"]
