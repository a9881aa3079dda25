//go:build unix

package process

import (
	"os"
	"syscall"
)

func ownGroup() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }
func killGroup(id int)               { syscall.Kill(-id, syscall.SIGKILL) }
func pause(p *os.Process) error      { return p.Signal(syscall.SIGSTOP) }
func resume(p *os.Process) error     { return p.Signal(syscall.SIGCONT) }
