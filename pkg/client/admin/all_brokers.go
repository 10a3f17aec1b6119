package admin

// AllBrokers returns a view of the cluster that is not limited to one broker group. It shares the connections of c.
func (c *Cluster) AllBrokers() *Cluster {
	view := &Cluster{topology: c.topology, o: c.o, caller: c.caller, isView: true}
	view.o.Broker = ""
	return view
}
