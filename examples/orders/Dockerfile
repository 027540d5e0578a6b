# The image that deploy/kubernetes runs. From the root of the repository:
#   docker build -f examples/orders/Dockerfile -t example.com/orders:1 .
FROM golang:1.27 AS build
WORKDIR /src
COPY . .
# The image has no time zone database. The tag timetzdata embeds one, which jobs.Options.Zone needs.
RUN CGO_ENABLED=0 go build -trimpath -tags timetzdata -o /orders ./examples/orders
RUN mkdir /licenses && cp LICENSE /licenses/ && CGO_ENABLED=0 tools/licenses -tags timetzdata ./examples/orders >/licenses/LICENSES-THIRD-PARTY

FROM scratch
COPY --from=build /orders /orders
COPY --from=build /licenses /licenses
USER 65532:65532
EXPOSE 7400 8080
ENTRYPOINT ["/orders"]
