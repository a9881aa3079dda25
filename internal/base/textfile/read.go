// Package textfile reads text as people save it: in UTF-8, or in UTF-16 with a byte order mark,
// and with the line ends of any system.
//
// [ReadFile], [Read] and [Decode] return UTF-8 with "\n" as line end. Lines keep their numbers, so
// space around the text is still there: [Lines] and [Trim] remove it. [CheckJSON] finds what
// encoding/json would drop silently, and [Confusable] names characters that explain a syntax error.
//
// Errors never quote values from the text, which may be secret. All functions are safe for
// concurrent use.
package textfile

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"runtime"
	"syscall"
	"time"
)

// pipeTimeout limits how long the writer of a named pipe may take.
const pipeTimeout = 5 * time.Second

// ReadFile reads the file at path as [Read] does. It blocks for at most five seconds on a named
// pipe. Errors name the path. Errors of the file system are returned unwrapped.
func ReadFile(path string, limit int) ([]byte, error) {
	file, err := Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()

	text, err := Read(file, limit)
	return text, WithPath(err, path)
}

// Open opens a file for [Read], for callers that inspect the file first. It does not wait for the
// writer of a named pipe, and reading from a pipe fails five seconds later. The caller closes the file.
func Open(path string) (*os.File, error) {
	file, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}

	// Windows would fail the first read with "Incorrect function".
	if runtime.GOOS == "windows" {
		if info, err := file.Stat(); err == nil && info.IsDir() {
			file.Close()
			return nil, &fs.PathError{Op: "read", Path: path, Err: syscall.EISDIR}
		}
	}

	_ = file.SetReadDeadline(time.Now().Add(pipeTimeout)) // fails for regular files
	return file, nil
}

// Read reads r to its end and converts the result as [Decode] does. It blocks as long as r does.
//
// Input of more than limit bytes gives an [*Error] that matches [ErrTooLarge]. Read consumes at
// most limit+1 bytes, and none of a regular file that is too large.
func Read(r io.Reader, limit int) ([]byte, error) {
	data, err := ReadRaw(r, limit)
	if err != nil {
		return nil, err
	}
	return Decode(data)
}

// ReadRaw is [Read] without the conversion, for callers that need the bytes as they were saved.
func ReadRaw(r io.Reader, limit int) ([]byte, error) {
	if file, ok := r.(fs.File); ok {
		if info, err := file.Stat(); err == nil && info.Mode().IsRegular() && info.Size() > int64(limit) {
			return nil, tooLarge(limit)
		}
	}

	data, err := io.ReadAll(io.LimitReader(r, int64(limit)+1))
	if err != nil {
		return nil, err
	}
	if len(data) > limit {
		return nil, tooLarge(limit)
	}
	return data, nil
}

// WithPath sets the path of the [*Error] in err, if there is one, and returns err.
func WithPath(err error, path string) error {
	if e, ok := errors.AsType[*Error](err); ok {
		e.Path = path
	}
	return err
}

func tooLarge(limit int) error {
	size := fmt.Sprintf("%d bytes", limit)
	switch {
	case limit > 0 && limit%(1<<20) == 0:
		size = fmt.Sprintf("%d MiB", limit>>20)
	case limit > 0 && limit%(1<<10) == 0:
		size = fmt.Sprintf("%d KiB", limit>>10)
	}
	return &Error{Problem: "larger than the limit of " + size, Hint: "is it the right file?", Err: ErrTooLarge}
}
