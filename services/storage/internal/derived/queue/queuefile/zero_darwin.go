package queuefile

// These functions are not called, because files give no descriptor on this system.

func nextDataOffset(_ uintptr, off int64) (int64, bool) { return off, true }

func adviseWillNeed(uintptr, int64, int64) {}
