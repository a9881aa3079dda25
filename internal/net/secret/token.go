package secret

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"unicode/utf8"

	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/internal/base/textfile"
)

// maxTokenFileSize limits a file with a token or an API key.
const maxTokenFileSize = 64 << 10

// ErrEmpty is matched by the error for a file that has nothing but space and comments.
var ErrEmpty = errors.New("is empty")

// LoadToken reads a file with a bearer token, as [LoadLine] does. The token must not contain space.
func LoadToken(path string) (string, error) {
	l, err := loadLine(path)
	if err == nil && strings.ContainsAny(l.Text, " \t") {
		return "", fmt.Errorf("%s: line %d contains white space: write the token alone, and a comment on a line of its own", path, l.Number)
	}
	return l.Text, err
}

// LoadTokenFile is [LoadToken] for the token of the HTTP API. Its errors say what the file is for.
func LoadTokenFile(path string) (string, error) {
	token, err := LoadToken(path)
	if errors.Is(err, ErrEmpty) {
		return "", fmt.Errorf("token file %w; fill it with a long random word, such as: kith keygen --force --output %s", err, phrase.Word(path))
	}
	if err != nil {
		return "", fmt.Errorf("token file: %w", err)
	}
	return token, nil
}

// LoadLine reads a file with one secret for an HTTP header, in any form that package textfile
// accepts. It ignores blank lines, lines that begin with "#", and space around the secret. On a
// pipe it blocks until the writer has finished.
//
// Errors show neither the content, nor a path that may be a secret. They match [ErrEmpty],
// [textfile.ErrTooLarge] above 64 KiB, or the file system's error.
func LoadLine(path string) (string, error) {
	l, err := loadLine(path)
	return l.Text, err
}

func loadLine(path string) (textfile.Line, error) {
	if err := CheckPath(path); err != nil {
		return textfile.Line{}, err
	}

	// Unlike textfile.Open, this waits for a password manager that writes to a named pipe.
	file, err := os.Open(path)
	if err != nil {
		return textfile.Line{}, err
	}
	defer file.Close()

	data, err := textfile.ReadRaw(file, maxTokenFileSize)
	if err != nil {
		return textfile.Line{}, textfile.WithPath(err, path)
	}
	lines, err := textfile.SecretLines(data)
	if err != nil {
		return textfile.Line{}, textfile.WithPath(err, path)
	}

	switch {
	case len(lines) == 0:
		return textfile.Line{}, fmt.Errorf("%s %w", path, ErrEmpty)
	case len(lines) > 1:
		return textfile.Line{}, fmt.Errorf(`%s: line %d: the secret must be on one line, and a comment must begin with "#"`, path, lines[1].Number)
	case !utf8.ValidString(lines[0].Text):
		return textfile.Line{}, fmt.Errorf("%s: line %d is not UTF-8", path, lines[0].Number)
	case textfile.Confusable(lines[0].Text) != "":
		return textfile.Line{}, fmt.Errorf("%s: line %d contains %s", path, lines[0].Number, textfile.Confusable(lines[0].Text))
	}
	return lines[0], nil
}
