// Package traffic counts what a node stores and what consumer groups read there, in all and by topic and group, over
// the last seconds, minutes and hours. For metrics it has totals by topic.
//
// It has no goroutine and no clock, so a name without traffic costs nothing. It keeps at most MaxNames names, and
// saves nothing: the figures begin with the process.
package traffic
