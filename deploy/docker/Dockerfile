# The images: a static binary and its licenses. Build context: the folder with the binaries. See make images.
# source.Dockerfile builds the same images from the source.
FROM scratch AS service
ARG SERVICE
COPY licenses /licenses
COPY ${SERVICE} /tandem
# An empty folder of the user's own: a new volume that is mounted there belongs to the user too.
COPY --chown=65532:65532 data /data
USER 65532:65532
WORKDIR /data
ENTRYPOINT ["/tandem"]

# A node also has tandemctl, for `docker exec` and `kubectl exec`.
FROM service AS storage
COPY tandemctl /usr/local/bin/
# As /data, for an archive in a volume.
COPY --chown=65532:65532 data /archive

FROM storage AS broker
# The default folder, ./data, is then the volume itself.
WORKDIR /
# The default folder of a broker.conf, ~/store, is then in the volume.
ENV HOME=/data
# Published ports do not reach a container's loopback address. Other arguments replace these.
CMD ["-set", "storage.listen=0.0.0.0:10911", "-set", "telemetry.debugListen=0.0.0.0:10913"]

# Without --target.
FROM service
