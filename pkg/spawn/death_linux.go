package spawn

import "syscall"

func setDeathSignal(attributes *syscall.SysProcAttr, s syscall.Signal) { attributes.Pdeathsig = s }
