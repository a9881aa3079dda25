package acomm

import (
	"strings"
	"testing"
)

func TestNewRequestShowsNoPassword(t *testing.T) {
	_, err := NewRequest("task", "http://user:hunter2/x@host", nil, nil, nil)
	if err == nil || strings.Contains(err.Error(), "hunter2") {
		t.Errorf("got %v", err)
	}
}
