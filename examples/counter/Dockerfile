# From the root of the repository:
#
#   docker build -f examples/counter/Dockerfile -t registry.example.com/counter:1 .
FROM golang:1.27 AS build
WORKDIR /src
COPY . .
# The kith command is for the operator. It runs no server here.
RUN CGO_ENABLED=0 go build -buildvcs=false -o /out/ ./examples/counter ./cmd/kith && mkdir -p /state/counter

FROM scratch
COPY --from=build /out/ /usr/bin/
# A new volume of Docker gets the owner of /var/lib/counter.
COPY --from=build --chown=1000:1000 /state/ /var/lib/
USER 1000:1000
ENTRYPOINT ["/usr/bin/counter"]
