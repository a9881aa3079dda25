package peers

import (
	"net/http"
	"strings"

	"github.com/kith-go/kith/internal/base/redact"
	"github.com/kith-go/kith/internal/base/textfile"
)

// credentials are the secrets that a request presents to the server of the list, other than those in
// the URL.
type credentials struct{ key, token credential }

// credential is a secret and the name of its setting. The secret is "" if it is not set. The name is
// "" if errors should not name a setting.
type credential struct{ value, source string }

func credentialsOf(cfg SyncerConfig) credentials {
	token := textfile.Trim(cfg.Token)
	if scheme, rest, ok := strings.Cut(token, " "); ok && strings.EqualFold(scheme, "Bearer") {
		token = textfile.Trim(rest) // the user has copied a whole header value; a token has no spaces
	}
	return credentials{
		key:   credential{textfile.Trim(cfg.APIKey), cfg.APIKeySource},
		token: credential{token, cfg.TokenSource},
	}
}

// addTo sets the headers of a request. The type redirects removes them from requests to other
// servers.
func (c credentials) addTo(header http.Header) {
	header.Set("X-Api-Key", c.key.value)
	if c.token.value != "" {
		header.Set("Authorization", "Bearer "+c.token.value)
	}
}

// inWords names the credentials for an error.
func (c credentials) inWords() string {
	if c.token.value != "" {
		return "the credentials"
	}
	return "the API key"
}

// hideToken removes the token from an error that quotes a server's answer.
func (c credentials) hideToken(err error) error {
	const shortest = 4 // a shorter token could match ordinary words
	if len(c.token.value) < shortest {
		return err
	}
	return redact.Error(err, c.token.value)
}
