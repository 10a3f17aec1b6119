// Package overload owns the memory of a proxy, and knows which limits the proxy has reached. ../../docs/OVERLOAD.md
// shows every bound in the order in which a send and an answer meet it.
//
//	memory.go          how the heap is divided, and the plain Budget
//	answers.go         the budget for the answers of both protocols, and each client's share of it
//	reservation.go     memory for one answer, and the window of a broker group's reads
//	claims.go          the order in which waiting answers get memory
//	stalls.go          which clients are slow, and which connections are ended
//	bodies.go          the turns of large bodies of sends
//	limits.go          what `tandemctl status` reports
//
// Answers.mu is the only lock. Under it the package calls Outlet.Progress and the functions of granted claims, which
// must not block.
//
// What this package does not do: it measures no rate. Package admission decides whether a send would be in time.
package overload
