package classic

// TurnAway ends all connections and refuses new ones, until it is called with false. Clients turn to their next name
// server only when they have no connection to this one.
func (s *Server) TurnAway(on bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.turnsAway = on; !on {
		return
	}
	for c := range s.conns {
		go c.close() // TLS may block
	}
}
