# The accounts of a shop.
globalWhiteRemoteAddresses:
  - 10.10.103.*

accounts:
  - accessKey: shop-service
    secretKey: 12345678
    whiteRemoteAddress:
    admin: false
    defaultTopicPerm: PUB
    defaultGroupPerm: DENY
    topicPerms:
      - salaries=DENY
      - orders=PUB|SUB
      - prices=SUB
    groupPerms:
      # consumer groups
      - audit=DENY
      - billing=SUB

  - accessKey: reporting
    secretKey: "00420042"
    defaultTopicPerm: SUB
    defaultGroupPerm: SUB

  - accessKey: operator
    secretKey: 'p#ss: w0rd'
    whiteRemoteAddress: 192.168.1.*
    admin: true
    topicPerms:
      - orders=SUB
