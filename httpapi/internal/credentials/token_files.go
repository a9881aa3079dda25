package credentials

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/base/filewatch"
	"github.com/kith-go/kith/internal/base/textfile"
	"github.com/kith-go/kith/internal/net/secret"
)

const (
	// tokenSettleTime is how long a token file that is written in place must stay the same. It is
	// long, because a partly written token would be accepted as a valid but weak token.
	tokenSettleTime = 2 * time.Second

	maxTokenFileSize = 64 << 10
)

// TokenFile is a token and the file that it is from. Path is "" if the token does not come from a
// file.
type TokenFile struct{ Path, Token string }

// ReadToken returns the token in a file.
func ReadToken(path string) (string, error) { return secret.LoadTokenFile(path) }

// Server is the server whose tokens [Tokens] updates. It accepts both new tokens or refuses both.
// It must not block.
type Server interface {
	SetTokens(token, readToken string) error
}

// WarnAboutTokenFile logs a warning if other users can read the token file, or if the token is in
// quotes. It does nothing if path is "".
func WarnAboutTokenFile(log *slog.Logger, path, token string) {
	if path == "" {
		return
	}

	if mode, ok := modeOf(path); ok && secret.IsExposed(path) {
		log.Warn("other users can read the token file; use chmod 600", "file", path, "mode", mode.String())
	}
	if quote := token[0]; (quote == '"' || quote == '\'') && token[len(token)-1] == quote {
		log.Warn("the quotes in the token file are part of the token", "file", path)
	}
}

// Tokens keeps the tokens of a server up to date. The zero value follows no file.
type Tokens struct {
	mu         sync.Mutex // guards the fields below
	full, read followedToken
	refusal    error // why the API has refused the new tokens
}

// followedToken is the state of one token file.
type followedToken struct {
	valid  string // the token that the API accepts
	wanted string // the token in the file, or the value of valid while the file is not usable
	err    error  // why the present content is not usable
}

func newFollowedToken(token string) followedToken { return followedToken{valid: token, wanted: token} }

// Follow passes new tokens in the files to api. The function stop ends the watch, and waits until it
// has ended.
func (f *Tokens) Follow(ctx context.Context, api Server, full, read TokenFile, log *slog.Logger) (stop func()) {
	f.mu.Lock()
	f.full, f.read = newFollowedToken(full.Token), newFollowedToken(read.Token)
	f.mu.Unlock()

	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	watch := func(path, token string, state *followedToken) {
		if path == "" || IsPipe(path) {
			return // no file, or a pipe, which can be read only once
		}
		running.Go(func() {
			for content := range filewatch.Follow(ctx, watchedTokenFile(path, token)) {
				changed, err := f.update(api, state, content)
				logTokenChange(log, path, changed, err)
				if changed && err == nil {
					WarnAboutTokenFile(log, path, strings.TrimSuffix(string(content.Data), "\n"))
				}
			}
		})
	}
	watch(full.Path, full.Token, &f.full)
	watch(read.Path, read.Token, &f.read)

	return func() {
		cancel()
		running.Wait()
	}
}

// watchedTokenFile describes a file that holds token. The content that it reports is the token,
// followed by a newline if the file has one after the token.
func watchedTokenFile(path, token string) filewatch.File {
	read := func() filewatch.Content {
		if err := filewatch.CheckRegular(path); err != nil {
			return filewatch.Content{Path: path, Err: err}
		}
		token, err := secret.LoadTokenFile(path)
		if err != nil {
			return filewatch.Content{Path: path, Err: err}
		}

		text, _ := textfile.ReadFile(path, maxTokenFileSize) // if the read fails, the newline counts as missing
		if _, rest, _ := bytes.Cut(text, []byte(token)); bytes.ContainsRune(rest, '\n') {
			token += "\n"
		}
		return filewatch.Content{Path: path, Data: []byte(token)}
	}

	return filewatch.File{
		Paths: []string{path}, FastPoll: time.Second,
		Read:   read,
		Known:  &filewatch.Content{Path: path, Data: []byte(token + "\n")},
		Settle: tokenSettleTime,
	}
}

// update takes new content of one file. It reports whether the content has a different token, and
// returns an error if the API does not use that token.
func (f *Tokens) update(api Server, state *followedToken, content filewatch.Content) (changed bool, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()

	token, terminated := strings.CutSuffix(string(content.Data), "\n")
	state.err = content.Err
	if state.err == nil && !terminated && !content.Replaced && len(token) < len(state.valid) {
		state.err = fmt.Errorf("%s may be half written: end the token with a line break", content.Path)
	}
	if state.err != nil {
		token = state.valid // forgets a token that was refused
	}

	changed, state.wanted = token != state.valid, token
	if f.refusal = api.SetTokens(f.full.wanted, f.read.wanted); f.refusal == nil {
		f.full.valid, f.read.valid = f.full.wanted, f.read.wanted
	}
	return changed, cmp.Or(state.err, f.refusal)
}

func logTokenChange(log *slog.Logger, path string, changed bool, err error) {
	switch {
	case err != nil:
		log.Warn("the token file is not usable; the former token stays valid", "file", path, "error", err)
	case changed:
		log.Info("the token has changed", "file", path)
	}
}

// Problems returns why a former token is still valid.
func (f *Tokens) Problems() (all []string) {
	f.mu.Lock()
	defer f.mu.Unlock()

	for _, err := range []error{cmp.Or(f.full.err, f.refusal), f.read.err} {
		if err != nil {
			all = append(all, "a token file is not usable; the former token stays valid: "+err.Error())
		}
	}
	return all
}
