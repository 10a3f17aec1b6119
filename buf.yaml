version: v2
modules:
  - path: proto
lint:
  use:
    - STANDARD
  ignore:
    - proto/apache # its names are RocketMQ's
    - proto/google # a copy from googleapis, so that no tool needs the internet
breaking:
  use:
    - FILE
