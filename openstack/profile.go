package openstack

import (
	"cmp"
	"errors"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/gophercloud/gophercloud/v2"

	"github.com/kith-go/kith/internal/base/textfile"
)

// profile holds the settings of a login by their names in clouds.yaml, such as auth_url. Each
// setting's environment variable is OS_ plus its name in capitals. A profile has no empty values.
type profile map[string]string

// settingNames are the settings that this package reads.
var settingNames = []string{
	"auth_url", "auth_type", "username", "user_id", "password", "token",
	"application_credential_id", "application_credential_name", "application_credential_secret",
	"project_name", "project_id", "trust_id", "system_scope",
	"user_domain_name", "user_domain_id", "project_domain_name", "project_domain_id",
	"domain_name", "domain_id", "default_domain", "default_domain_name",
	"region_name", "interface", "cacert", "cert", "key", "verify", "insecure", "profile",
}

// aliases map other names of settings, most of them older, to the names in settingNames.
var aliases = map[string]string{
	"tenant_name":       "project_name",
	"tenant_id":         "project_id",
	"userid":            "user_id",
	"user_name":         "username",
	"auth_token":        "token",
	"auth_plugin":       "auth_type",
	"default_domain_id": "default_domain",
	"endpoint_type":     "interface",
	"cloud":             "profile",
}

// secretNames are the settings that no error or log line may show.
var secretNames = []string{"password", "token", "application_credential_secret"}

// newProfile collects the settings for which get returns a value.
func newProfile(get func(name string) string) profile {
	p := profile{}
	for alias, name := range aliases {
		p.set(name, get(alias))
	}
	for _, name := range settingNames {
		p.set(name, get(name))
	}
	return p
}

// set stores a value unless it is empty. Space around a secret may be part of it, so only line ends
// are removed there: openrc files that were saved on Windows leave a carriage return in each
// variable.
func (p profile) set(name, value string) {
	if slices.Contains(secretNames, name) {
		value = strings.TrimRight(value, "\r\n")
	} else {
		value = textfile.Trim(value)
	}
	if value != "" {
		p[name] = value
	}
}

// has reports whether p has any of the settings.
func (p profile) has(names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return p[name] != "" })
}

// fromEnvironment returns the settings of an openrc file. No variable turns off the verification of
// certificates.
func fromEnvironment() profile {
	p := newProfile(func(name string) string { return os.Getenv("OS_" + strings.ToUpper(name)) })
	delete(p, "verify")
	delete(p, "insecure")

	// Unlike in clouds.yaml, a domain without a project does not ask for a token of that domain.
	p.set("default_domain", p["domain_id"])
	p.set("default_domain_name", p["domain_name"])
	delete(p, "domain_id")
	delete(p, "domain_name")
	return p
}

// withEnvironment returns an entry of clouds.yaml merged with the environment variables. The
// variables supply the credentials that the entry omits. Unlike with the openstack command, the
// variables do not replace the entry's user or project, because they may be left from an openrc
// file.
func (p profile) withEnvironment(env profile) profile {
	merged := maps.Clone(p)
	take := func(names ...string) {
		for _, name := range names {
			merged.set(name, env[name])
		}
	}
	fill := func(names ...string) {
		if !p.has(names...) {
			take(names...)
		}
	}

	take("region_name", "interface", "cacert", "cert", "key")
	fill("auth_url")
	fill("username", "user_id")
	fill("application_credential_secret")
	if !p.has("token") {
		fill("password")
	}
	if !p.conflicts(env, "auth_url", "username", "user_id", "application_credential_id", "application_credential_name") {
		for _, name := range []string{"password", "application_credential_secret"} {
			if p.has(name) {
				take(name)
			}
		}
	}
	if !p.has("domain_name", "domain_id", "default_domain", "default_domain_name") {
		fill("user_domain_name", "user_domain_id")
		fill("project_domain_name", "project_domain_id")
	}
	if !p.has("trust_id", "system_scope") {
		fill("project_name", "project_id")
	}

	switch method, _ := p.method(); method {
	case byApplicationCredential:
		fill("application_credential_id", "application_credential_name")
	case byToken:
		fill("token")
	}
	return merged
}

// conflicts reports whether other sets any of the named settings to a different value than p.
func (p profile) conflicts(other profile, names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return other.has(name) && other[name] != p[name] })
}

// method is a way to prove an identity.
type method int

const (
	byPassword method = iota
	byApplicationCredential
	byToken
)

// method returns the method that auth_type names, or else the method for which p has credentials.
func (p profile) method() (method, error) {
	switch strings.ToLower(p["auth_type"]) {
	case "":
	case "password", "v2password", "v3password":
		if p.has("password") || !p.has("application_credential_secret") {
			return byPassword, nil
		}
	case "v3applicationcredential", "applicationcredential":
		return byApplicationCredential, nil
	case "token", "v2token", "v3token":
		return byToken, nil
	default:
		return 0, errors.New("auth_type (OS_AUTH_TYPE) is not supported: want password, v3applicationcredential or token")
	}

	switch {
	case p.has("application_credential_id", "application_credential_name"):
		return byApplicationCredential, nil
	case p.has("token") && !p.has("password"):
		return byToken, nil
	}
	return byPassword, nil
}

// auth returns the credentials for both versions of the identity service, without its URL: v2 reads
// the tenant, v3 the scope. Where v3 wants either an ID or a name, the ID is used.
func (p profile) auth() (gophercloud.AuthOptions, error) {
	var a gophercloud.AuthOptions
	method, err := p.method()
	if err != nil {
		return a, err
	}

	switch method {
	case byApplicationCredential:
		return p.applicationCredential()
	case byToken:
		a.TokenID = p["token"]
		err = p.require("token")
	case byPassword:
		a.Password = p["password"]
		err = cmp.Or(p.user(&a), p.require("password"))
	}
	if err != nil {
		return a, err
	}

	a.Scope, err = p.scope()
	if a.TenantID = p["project_id"]; a.TenantID == "" {
		a.TenantName = p["project_name"]
	}
	return a, err
}

// applicationCredential is auth for application credentials, which imply their project.
func (p profile) applicationCredential() (gophercloud.AuthOptions, error) {
	a := gophercloud.AuthOptions{
		ApplicationCredentialID:     p["application_credential_id"],
		ApplicationCredentialSecret: p["application_credential_secret"],
	}

	var err error
	if a.ApplicationCredentialID == "" { // names are unique per user only
		a.ApplicationCredentialName = p["application_credential_name"]
		err = cmp.Or(p.require("application_credential_id", "application_credential_name"), p.user(&a))
	}
	return a, cmp.Or(err, p.require("application_credential_secret"))
}

// user sets the user's fields in the argument a.
func (p profile) user(a *gophercloud.AuthOptions) error {
	if a.UserID = p["user_id"]; a.UserID == "" {
		a.Username = p["username"]
		a.DomainID, a.DomainName = p.domain("user_domain")
	}
	return p.require("username", "user_id")
}

// scope returns the scope to request for the token. An empty scope means the user's default project.
func (p profile) scope() (*gophercloud.AuthScope, error) {
	scope := new(gophercloud.AuthScope)
	switch {
	case p.has("trust_id"):
		scope.TrustID = p["trust_id"]
	case p.has("project_id"):
		scope.ProjectID = p["project_id"]
	case p.has("project_name"):
		scope.ProjectName = p["project_name"]
		scope.DomainID, scope.DomainName = p.domain("project_domain")
	case p.has("system_scope"):
		if scope.System = p["system_scope"] == "all"; !scope.System {
			return nil, errors.New(`system_scope (OS_SYSTEM_SCOPE) must be "all"`)
		}
	case p.has("domain_id"):
		scope.DomainID = p["domain_id"]
	case p.has("domain_name"):
		scope.DomainName = p["domain_name"]
	}
	return scope, nil
}

// domain returns either the ID or the name of the user_domain or project_domain.
func (p profile) domain(kind string) (id, name string) {
	for _, names := range [][2]string{
		{kind + "_id", kind + "_name"},
		{"domain_id", "domain_name"},
		{"default_domain", "default_domain_name"},
		{"user_domain_id", "user_domain_name"},
	} {
		if id := p[names[0]]; id != "" {
			return id, ""
		}
		if name := p[names[1]]; name != "" {
			return "", name
		}
	}
	return "default", ""
}

// require returns an error unless p has one of the settings.
func (p profile) require(names ...string) error {
	if p.has(names...) {
		return nil
	}

	var described []string
	for _, name := range names {
		described = append(described, describe(name))
	}
	return errors.New(strings.Join(described, " or ") + " is missing")
}

// describe returns the name of a setting and the name of its environment variable.
func describe(name string) string { return name + " (OS_" + strings.ToUpper(name) + ")" }
