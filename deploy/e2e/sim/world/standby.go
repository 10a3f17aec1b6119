package world

import "slices"

// standbyID is the brokerId that a standby has by default.
const standbyID = 1000

// placeStandby adds the only machine of the second site, which has a proxy in both forms.
func (w *World) placeStandby(g *Group) {
	m, place := w.newMachine("dr"), len(g.Nodes)
	g.Standby = m
	if w.Form == Brokers {
		m.install("broker", func() program { return w.broker(g, place) })
		return
	}
	m.install("storage", func() program { return w.storage(g, place) })
	m.install("configsync", func() program { return w.configSync(g, place) })
	m.install("proxy", func() program { return w.proxy(m) })
}

// idOf returns the brokerId of the replica at a place.
func (g *Group) idOf(place int) int {
	if place == len(g.Nodes) {
		return standbyID
	}
	return place
}

// siteOf returns the replicas that are at the same site as a machine.
func (g *Group) siteOf(m *Machine) []*Machine {
	if m == g.Standby {
		return []*Machine{m}
	}
	return g.Nodes
}

// standbyKeys name the group's standby, if it has one, to the service of m that listens on a port.
func (w *World) standbyKeys(g *Group, m *Machine, port uint16) (keys []string) {
	if g.Standby != nil {
		keys = append(keys, key("standby", g.Standby.Address(port)))
	}
	if m == g.Standby && w.InDrill() {
		keys = append(keys, "drill=true")
	}
	return keys
}

// MainSite returns all machines but the standby.
func (w *World) MainSite() []*Machine {
	return slices.DeleteFunc(slices.Clone(w.Machines), func(m *Machine) bool { return m == w.Groups[0].Standby })
}

// SetDrill says whether the standby's configuration has the drill. Its processes read that when they start.
func (w *World) SetDrill(on bool) {
	defer w.lock()()
	w.drill = on
}

// InDrill returns what SetDrill has set.
func (w *World) InDrill() bool {
	defer w.lock()()
	return w.drill
}

// Redirect says whether the names of all machines lead to the standby, as after a change in DNS. Connections stay.
func (w *World) Redirect(toStandby bool) {
	defer w.lock()()
	w.redirected = toStandby
}

// Redirected returns what Redirect has set.
func (w *World) Redirected() bool {
	defer w.lock()()
	return w.redirected
}
