package process

import (
	"strings"
	"sync"
)

// Output collects text that a test reads while it is written. The zero value is empty. It is safe
// for concurrent use.
type Output struct {
	mu   sync.Mutex // guards text
	text strings.Builder
}

// Write appends b, and never fails.
func (o *Output) Write(b []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.Write(b)
}

// String returns the text so far.
func (o *Output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String()
}

// Contains reports whether text was written.
func (o *Output) Contains(text string) bool { return strings.Contains(o.String(), text) }

// Lines returns the complete lines so far, without their newlines.
func (o *Output) Lines() []string {
	lines := strings.Split(o.String(), "\n")
	return lines[:len(lines)-1]
}

// tail returns as much of the end as fits into an error.
func (o *Output) tail() string {
	const most = 16 << 10
	text := o.String()
	if len(text) > most {
		return "…" + text[len(text)-most:]
	}
	return text
}
