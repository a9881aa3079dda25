package httpapi

import (
	"errors"
	"strings"
	"unicode"
)

// SetTokens replaces Options.Token and Options.ReadToken for all later requests. Requests and
// streams in progress continue. It does not block.
//
// It returns an error and changes nothing if the tokens are equal or contain white space, or if the
// handler was made without a token: whether it requires one never changes.
func (h *Handler) SetTokens(token, readToken string) error {
	switch {
	case len(h.auth.current()) == 0:
		return errors.New("httpapi: set tokens: the handler was made without a token")
	case token == "" && readToken == "":
		return errors.New("httpapi: set tokens: both tokens are empty")
	case token == readToken:
		return errors.New("httpapi: set tokens: the token and the read token are equal, so readers could write")
	case strings.ContainsFunc(token+readToken, unicode.IsSpace):
		return errors.New("httpapi: set tokens: a token contains white space")
	}

	h.auth.set(token, readToken)
	return nil
}
