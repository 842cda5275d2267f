# Image with the node and its tools, installed from the Debian packages. In the source tree, after `make deb`:
#   docker build -f deploy/Dockerfile -t domicile:0.5.0 build/deb
FROM debian:bookworm-slim
# More Debian packages, such as awscli for domicile-kms.
ARG PACKAGES=""
COPY domicile-server_*.deb domicile-tools_*.deb /packages/
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates systemd-standalone-sysusers tini $PACKAGES /packages/*.deb && rm -rf /packages /var/lib/apt/lists/*
USER 7470:7470
# Reaps the processes that key and credential commands leave behind, and passes signals on.
ENTRYPOINT ["tini", "--"]
CMD ["domiciled", "--config", "/etc/domicile/domiciled.yaml"]
