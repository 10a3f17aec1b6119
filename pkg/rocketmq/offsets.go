package rocketmq

// FieldOffsetsCopy is in lmqConsumerOffset.json while that file is Tandem's copy of consumerOffset.json. A broker
// ignores the field, and does not write it back.
const FieldOffsetsCopy = "tandemCopy"
