package identity

import "strings"

// SameRun reports whether two names of vfs.Run, an old one and the present one, belong to the same run. The mounts
// count only if both names have them. Version 0.1.0 noted only the first word, the boot id: then the disk counts as the
// same.
func SameRun(old, now string) bool {
	const mounts = " mount="
	old, oldMounts, hadMounts := strings.Cut(old, mounts)
	now, nowMounts, hasMounts := strings.Cut(now, mounts)
	return old != "" && strings.HasPrefix(now+" ", old+" ") && (!hadMounts || !hasMounts || oldMounts == nowMounts)
}
