//go:build unix && !linux

package e2e

import "errors"

func isolate() error { return errors.New("namespaces need Linux") }
