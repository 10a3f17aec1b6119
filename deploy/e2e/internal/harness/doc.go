// Package harness is what a harness needs besides its scenes.
//
//	Run     the main function: flags, signals, a scratch folder, the choice of scenes, the exit code
//	Report  the table of figures and their goals
//	Load    the goroutines that work beside a scene; Meter counts their progress
//	Puts    numbered messages, what their producers were answered, and what a node shows of them
//
// Its functions fail as package must does. Package cluster starts the processes, and package wait waits for them.
package harness
