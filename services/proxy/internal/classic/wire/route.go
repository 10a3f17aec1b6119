package wire

// The fields of these types stand in the order of their names, as in RocketMQ's answers.

// Route is the body of a name server's answer about a topic.
type Route struct {
	BrokerDatas       []BrokerData `json:"brokerDatas"`
	FilterServerTable struct{}     `json:"filterServerTable"`
	QueueDatas        []QueueData  `json:"queueDatas"`
}

// BrokerData says where clients reach a broker group.
type BrokerData struct {
	BrokerAddrs BrokerAddresses `json:"brokerAddrs"`
	BrokerName  string          `json:"brokerName"`
	Cluster     string          `json:"cluster"`
	// EnableActingMaster is always false. The Rust client demands the field.
	EnableActingMaster bool `json:"enableActingMaster"`
}

// BrokerAddresses has the addresses of a broker group by broker id. Routes name no slave.
type BrokerAddresses struct {
	Master string `json:"0"`
}

// QueueData is the queues that a topic has in a broker group.
type QueueData struct {
	BrokerName     string `json:"brokerName"`
	Perm           int32  `json:"perm"`
	ReadQueueNums  int32  `json:"readQueueNums"`
	TopicSysFlag   int32  `json:"topicSysFlag"`
	WriteQueueNums int32  `json:"writeQueueNums"`
}
