version: v2
modules:
  - path: proto
lint:
  use:
    - STANDARD
  ignore:
    - proto/apache # its names are RocketMQ's
breaking:
  use:
    - FILE
