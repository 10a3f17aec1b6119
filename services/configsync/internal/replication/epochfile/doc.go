// Package epochfile keeps on disk the highest epoch that a peer has reported to this node. The peer was answered that no
// lower epoch changes anything here any more, and relies on that answer. So the node saves the epoch before it answers, and
// obeys it over restarts. FORMAT.md describes the file.
package epochfile
