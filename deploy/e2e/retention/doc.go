// Command retention shows that a group lives on disks much smaller than what is put into it: `make retention`.
//
// A sync master and two slaves have a tmpfs each, a quarter larger than maxLogSize (-size). One slave is stopped.
// Producers put at -rate for -duration while a consumer group reads. Then the rate falls to a quarter and the slave is
// started again.
//
// It exits with 0 when every put was PUT_OK, nine tenths of the rate were reached, the group read every message once
// and in order, neither paused for 5 s, no disk held more than RETENTION.md asks room for, and the slave started anew
// and got the master's bytes. It needs the right to mount, and memory for the three disks.
package main
