package openstack

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"os"
	"strings"

	"github.com/gophercloud/gophercloud/v2"

	"github.com/kith-go/kith/internal/base/textfile"
)

// Options are the settings of [Login]. The zero value takes everything from the environment.
//
// If AuthURL is set, the fields below it hold the credentials. Otherwise, if Cloud or the variable
// OS_CLOUD names a cloud, they come from its entry in clouds.yaml, which is searched where the
// openstack command searches it; variables such as OS_PASSWORD supply the credentials that the entry
// omits. Otherwise they come from the variables of an openrc file: OS_AUTH_URL, OS_USERNAME,
// OS_PASSWORD, OS_PROJECT_NAME and so on.
type Options struct {
	// Cloud is the name of an entry in clouds.yaml.
	Cloud string

	// AuthURL is the URL of the identity service, for example https://cloud.example.com:5000/v3. Without a version,
	// the service is asked for its versions. A URL that ends in /v2.0 selects Identity v2.
	AuthURL string
	// Username, or UserID, and Password are the credentials of a user.
	Username, UserID, Password string
	// DomainName, or DomainID, is the domain of the user. Default: the domain with the ID "default".
	DomainName, DomainID string
	// ProjectName, or ProjectID, is the project (the tenant, in Identity v2) to work in.
	ProjectName, ProjectID string
	// ProjectDomainName, or ProjectDomainID, is the domain of ProjectName. Default: the user's domain.
	ProjectDomainName, ProjectDomainID string
	// ApplicationCredentialID and ApplicationCredentialSecret replace user, password and project.
	ApplicationCredentialID, ApplicationCredentialSecret string
	// ApplicationCredentialName replaces ApplicationCredentialID. It needs Username or UserID.
	ApplicationCredentialName string

	// Region selects the endpoints of one region. Default: the region in OS_REGION_NAME or clouds.yaml.
	Region string
	// Interface selects the endpoints to use: public, internal or admin. Default: the interface in
	// OS_INTERFACE or clouds.yaml, or else public.
	Interface string

	// Transport sends all requests. Default: a transport that uses the proxy of HTTPS_PROXY and HTTP_PROXY, and the
	// certificates of clouds.yaml or OS_CACERT.
	Transport http.RoundTripper
	// Logger receives failed logins, and at most one retried request per second. Default:
	// slog.Default.
	Logger *slog.Logger
}

// settings are the options in the form that gophercloud uses.
type settings struct {
	auth     gophercloud.AuthOptions
	endpoint gophercloud.EndpointOpts
	tls      *tls.Config

	// identity is the URL of the identity service as it was given. Its user and password are for a
	// gateway. auth has the URL without them, because gophercloud and net/http show URLs in errors.
	identity *url.URL
}

// settings reads and checks the settings. Its errors name settings but do not show their values,
// because a user may have put a secret into the wrong setting.
func (o Options) settings() (settings, error) {
	p, err := o.profile()
	if err != nil {
		return settings{}, err
	}
	p.set("region_name", o.Region)
	p.set("interface", o.Interface)

	s, err := p.settings()
	if err != nil {
		return settings{}, fmt.Errorf("openstack: %w", err)
	}
	return s, nil
}

// profile returns the settings from the first source that names a cloud.
func (o Options) profile() (profile, error) {
	if o.AuthURL != "" {
		fields := map[string]string{
			"auth_url":                      o.AuthURL,
			"username":                      o.Username,
			"user_id":                       o.UserID,
			"password":                      o.Password,
			"user_domain_name":              o.DomainName,
			"user_domain_id":                o.DomainID,
			"project_name":                  o.ProjectName,
			"project_id":                    o.ProjectID,
			"project_domain_name":           o.ProjectDomainName,
			"project_domain_id":             o.ProjectDomainID,
			"application_credential_id":     o.ApplicationCredentialID,
			"application_credential_name":   o.ApplicationCredentialName,
			"application_credential_secret": o.ApplicationCredentialSecret,
		}
		return newProfile(func(name string) string { return fields[name] }), nil
	}

	env := fromEnvironment()
	if cloud := textfile.Trim(cmp.Or(o.Cloud, os.Getenv("OS_CLOUD"))); cloud != "" {
		p, err := readCloud(cloud)
		if err != nil {
			return nil, fmt.Errorf("openstack: read clouds.yaml: %w", err)
		}
		return p.withEnvironment(env), nil
	}

	if !env.has("auth_url") {
		return nil, ErrNoCredentials
	}
	return env, nil
}

func (p profile) settings() (s settings, err error) {
	if s.identity, err = p.identityURL(); err != nil {
		return s, err
	}
	if s.auth, err = p.auth(); err != nil {
		return s, err
	}
	public := *s.identity
	public.User = nil
	s.auth.IdentityEndpoint = public.String()

	v2 := strings.HasSuffix(strings.TrimSuffix(s.identity.Path, "/"), "/v2.0")
	if v2 && s.auth.TokenID == "" && (s.auth.Username == "" || s.auth.Password == "") {
		return s, errors.New("the identity service v2.0 needs a username and a password: use the URL of v3")
	}

	s.endpoint.Region = p["region_name"]
	switch p["interface"] {
	case "", "public", "publicURL":
		s.endpoint.Availability = gophercloud.AvailabilityPublic
	case "internal", "internalURL":
		s.endpoint.Availability = gophercloud.AvailabilityInternal
	case "admin", "adminURL":
		s.endpoint.Availability = gophercloud.AvailabilityAdmin
	default:
		return s, errors.New("unknown " + describe("interface") + ": want public, internal or admin")
	}

	s.tls, err = p.tls()
	return s, err
}

// identityURL returns auth_url.
func (p profile) identityURL() (*url.URL, error) {
	if err := p.require("auth_url"); err != nil {
		return nil, err
	}

	text := p["auth_url"]
	u, err := url.Parse(text)
	var problem string
	switch lower := strings.ToLower(text); {
	case textfile.Confusable(text) != "":
		problem = "contains " + textfile.Confusable(text)
	case !strings.HasPrefix(lower, "https://") && !strings.HasPrefix(lower, "http://"):
		problem = "does not begin with https:// or http://"
	case err != nil || u.Hostname() == "" || strings.ContainsAny(u.Path, "@ "):
		problem = "is not a valid URL: want https://HOST:PORT/PATH"
	case u.RawQuery != "" || u.Fragment != "":
		problem = "must not contain ? or #"
	default:
		return u, nil
	}
	return nil, errors.New(describe("auth_url") + " " + problem)
}
