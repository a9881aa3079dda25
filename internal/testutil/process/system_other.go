//go:build !unix

package process

import (
	"errors"
	"os"
	"syscall"
)

func ownGroup() *syscall.SysProcAttr { return nil }
func killGroup(int)                  {}
func pause(*os.Process) error        { return errors.ErrUnsupported }
func resume(*os.Process) error       { return errors.ErrUnsupported }
