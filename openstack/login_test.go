package openstack_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf16"

	"github.com/gophercloud/gophercloud/v2"
	identity "github.com/gophercloud/gophercloud/v2/openstack"
	"github.com/gophercloud/gophercloud/v2/openstack/identity/v3/applicationcredentials"
	"github.com/gophercloud/gophercloud/v2/openstack/identity/v3/tokens"

	"github.com/kith-go/kith/openstack"
	"github.com/kith-go/kith/openstack/internal/cloudtest"
)

// configure replaces the OS_* variables by those in environment, which are separated by spaces, and
// changes to a directory with the files.
func configure(t *testing.T, environment string, files map[string]string) {
	t.Helper()
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "OS_") {
			t.Setenv(name, "")
		}
	}
	for variable := range strings.SplitSeq(environment, " ") {
		if name, value, ok := strings.Cut(variable, "="); ok {
			t.Setenv(name, value)
		}
	}

	dir := t.TempDir()
	t.Chdir(dir)
	for _, name := range []string{"HOME", "USERPROFILE", "APPDATA"} {
		t.Setenv(name, dir)
	}
	t.Setenv("XDG_CONFIG_HOME", "")
	for name, text := range files {
		must(t, os.MkdirAll(filepath.Dir(name), 0o700))
		must(t, os.WriteFile(name, []byte(text), 0o600))
	}
}

// cloudsYAML returns a clouds.yaml for the cloud test. The lines follow its auth_url.
func cloudsYAML(url string, lines ...string) string {
	return "clouds:\n  test:\n    auth:\n      auth_url: " + url + "\n    " + strings.Join(lines, "\n    ") + "\n"
}

const testURL = "http://cloud.test/identity/v3"

// loginRequest returns the request that a login sends, or the error if it sends none.
func loginRequest(t *testing.T) string {
	cloud := cloudtest.New()
	var sent []byte
	cloud.Intercept = func(w http.ResponseWriter, r *http.Request) bool {
		sent, _ = io.ReadAll(r.Body)
		w.WriteHeader(http.StatusUnauthorized)
		return true
	}

	_, err := openstack.Login(t.Context(), openstack.Options{Transport: cloud, Logger: slog.New(slog.DiscardHandler)})
	if !errors.Is(err, openstack.ErrCredentials) {
		return fmt.Sprint(err)
	}
	return string(sent)
}

// aliceInDemo is the request of alice with the password secret for the project demo.
const aliceInDemo = `{"auth":{"identity":{"methods":["password"],` +
	`"password":{"user":{"domain":{"id":"default"},"name":"alice","password":"secret"}}},` +
	`"scope":{"project":{"domain":{"id":"default"},"name":"demo"}}}}`

func TestCloudsYAML(t *testing.T) {
	const user, password, project = "  username: alice", "  password: secret", "  project_name: demo"
	file := func(lines ...string) map[string]string {
		return map[string]string{"clouds.yaml": cloudsYAML(testURL, lines...)}
	}
	complete := cloudsYAML(testURL, user, password, project)

	tests := []struct {
		name, environment string
		files             map[string]string
		want              string // in the request or the error
	}{
		{"OS_PASSWORD", "OS_PASSWORD=secret", file(user, project), aliceInDemo},
		{"OS_PASSWORD replaces a password", "OS_PASSWORD=secret", file(user, "  password: old", project), aliceInDemo},
		{"an empty password", "OS_PASSWORD=secret", file(user, "  password:", project), aliceInDemo},
		{"user and project from variables", "OS_USERNAME=alice OS_TENANT_NAME=demo", file(password), aliceInDemo},
		{
			"variables of another cloud",
			"OS_USER_ID=1 OS_PASSWORD=other OS_PROJECT_ID=2 OS_APPLICATION_CREDENTIAL_ID=3 OS_APPLICATION_CREDENTIAL_SECRET=4",
			file(user, password, project), aliceInDemo,
		},
		{"tenant_name", "", file(user, password, "  tenant_name: demo"), aliceInDemo},
		{"tenant_id", "", file(user, password, "  tenant_id: 0123"), `"scope":{"project":{"id":"0123"}}`},
		{"hyphens", "", file(user, password, "  project-name: demo"), aliceInDemo},
		{"beside auth", "", file(user, password, "project_name: demo"), aliceInDemo},
		{"name and ID of the user", "", file(user, password, "  user_id: 7", "  user_domain_name: a"), `"user":{"id":"7","password":"secret"}`},
		{"one domain for both", "", file(user, password, project, "  domain_name: a"), `"project":{"domain":{"name":"a"}`},
		{"default_domain", "", file(user, password, project, "  default_domain: a"), `"user":{"domain":{"id":"a"}`},
		{"a domain without project", "", file(user, password, "  domain_name: a"), `"scope":{"domain":{"name":"a"}}`},
		{"a trust", "", file(user, password, "  trust_id: 9"), `"OS-TRUST:trust":{"id":"9"}`},
		{"a token", "", file("  token: abc", project), `"token":{"id":"abc"}`},
		{"a password like a number", "", file(user, "  password: 0123"), `"password":"0123"`},
		{"a password with spaces", "", file(user, `  password: " a # b "`), `"password":" a # b "`},
		{
			"application credential by name", "OS_APPLICATION_CREDENTIAL_SECRET=s OS_PASSWORD=other",
			file(user, project, "  application_credential_name: app", "auth_type: v3applicationcredential"),
			`{"application_credential":{"name":"app","secret":"s","user":{"domain":{"id":"default"},"name":"alice"}},"methods":["application_credential"]}}}`,
		},

		{"clouds.yml at home", "", map[string]string{".config/openstack/clouds.yml": complete}, aliceInDemo},
		{"OS_CLIENT_CONFIG_FILE", "OS_CLIENT_CONFIG_FILE=a/b", map[string]string{"a/b": complete, "clouds.yaml": "["}, aliceInDemo},
		{"clouds.json", "OS_PASSWORD=secret", map[string]string{
			"clouds.json": "{\n\t\"clouds\": {\"test\": {\"auth\": {\n\t\t\"auth_url\": \"" + testURL + `", "username": "alice", "project_name": "demo"}}}}`,
		}, aliceInDemo},
		{"secure.yaml", "", map[string]string{
			"clouds.yaml":                   cloudsYAML(testURL, user, "  password: old", project),
			".config/openstack/secure.yaml": "clouds: {test: {auth: {password: secret}}}",
		}, aliceInDemo},
		{"a profile", "", map[string]string{
			"clouds.yaml":        "clouds: {test: {profile: big, auth: {username: alice, password: secret, project_name: demo}}}",
			"clouds-public.yaml": "public-clouds: {big: {auth: {auth_url: '" + testURL + "', project_name: other}}}",
		}, aliceInDemo},
		{"anchors", "", map[string]string{
			"clouds.yaml": "common: &common {username: alice, password: secret}\n" + cloudsYAML(testURL, "  <<: *common", project),
		}, aliceInDemo},

		{"no file", "", nil, "there is no clouds.yaml in"},
		{"another cloud", "OS_CLOUD=other", file(user), "its clouds are: test"},
		{"no auth", "", map[string]string{"clouds.yaml": "clouds: {test: {region_name: one}}"}, "auth_url (OS_AUTH_URL) is missing"},
		{"no password", "", file(user), "password (OS_PASSWORD) is missing"},
		{"a name without its user", "", file("  application_credential_name: app"), "username (OS_USERNAME) or user_id (OS_USER_ID) is missing"},
		{"an unknown profile", "", map[string]string{"clouds.yaml": "clouds: {test: {profile: big}}"}, "add auth_url"},
		{"single sign-on", "", file(user, password, "auth_type: v3oidcpassword"), "auth_type (OS_AUTH_TYPE) is not supported"},
		{"a repeated name", "", file(user, password, password), "clouds.yaml: line 7: a name is repeated"},
		{"typographic quotes", "", file(user, "  password: “secret”"), "line 6, column 17: password begins with a typographic quote"},
		{"no-break spaces", "", file(user, "\u00a0\u00a0password: secret"), "no-break space"},
		{"a no-break space after a name", "", file("  username:\u00a0alice", password), "line 5 contains a no-break space"},
		{"a Markdown fence", "", map[string]string{"clouds.yaml": "```yaml\n" + complete + "```"}, "Markdown fence"},
		{"a tab", "", file(user, "\tpassword: secret"), "indent with spaces"},
		{"a huge file", "", map[string]string{"clouds.yaml": strings.Repeat("#", 5<<20)}, "4 MiB"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			if _, err := os.Stat("/etc/openstack"); err == nil && test.files == nil {
				t.Skip("this machine may have a clouds.yaml")
			}
			configure(t, "OS_CLOUD=test "+test.environment, test.files)
			if got := loginRequest(t); !strings.Contains(got, test.want) {
				t.Errorf("got  %s\nwant %s", got, test.want)
			}
		})
	}
}

// savedForms returns a text as different editors save it.
func savedForms(text string) map[string]string {
	windows := strings.ReplaceAll(text, "\n", "\r\n")
	wide := func(order binary.AppendByteOrder, text string) string {
		var data []byte
		for _, unit := range utf16.Encode([]rune(text)) {
			data = order.AppendUint16(data, unit)
		}
		return string(data)
	}

	return map[string]string{
		"CR LF":             windows,
		"CR":                strings.ReplaceAll(text, "\n", "\r"),
		"BOM":               "\ufeff" + windows,
		"UTF-16LE":          wide(binary.LittleEndian, "\ufeff"+windows),
		"UTF-16BE":          wide(binary.BigEndian, "\ufeff"+text),
		"no last line end":  strings.TrimSpace(text),
		"surrounding space": "\n \n" + strings.ReplaceAll(text, "\n", " \n") + "\n\n",
		"Latin-1 comment":   "# f\xfcr Tests\n" + text,
	}
}

// TestSavedForms logs in with clouds.yaml and a CA certificate in each form.
func TestSavedForms(t *testing.T) {
	cloud := cloudtest.New()
	server := httptest.NewTLSServer(cloud)
	defer server.Close()
	cloud.URL = server.URL

	clouds := savedForms(cloudsYAML(server.URL+"/identity/v3", "  username: alice", "  password: secret", "cacert: ~/ca.pem", "regions: [{name: one}, two]"))
	authority := savedForms(string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))
	for form := range clouds {
		t.Run(form, func(t *testing.T) {
			configure(t, "OS_CLOUD=test", map[string]string{"clouds.yaml": clouds[form], "ca.pem": authority[form]})
			must(t, login(t, openstack.Options{}).CreateContainer(t.Context(), "c", nil))
		})
	}

	t.Run("openrc with CR LF", func(t *testing.T) {
		configure(t, "OS_AUTH_URL="+testURL+"\r OS_USERNAME=alice\r OS_PASSWORD=secret\r OS_PROJECT_NAME=demo\r OS_CLOUD=\r", nil)
		if got := loginRequest(t); got != aliceInDemo {
			t.Errorf("got %s", got)
		}
	})
}

// TestSecretsStayHidden gives a secret in wrong places and forms, and reads errors and log.
func TestSecretsStayHidden(t *testing.T) {
	const secret = "hunter2"
	const user = "OS_USERNAME=alice OS_PASSWORD=" + secret
	const valid = user + " OS_AUTH_URL=" + testURL

	tests := []struct{ environment, lines string }{
		{user + " OS_AUTH_URL=" + secret, ""},
		{user + " OS_AUTH_URL=htps://alice:hunter2@cloud.test/v3", ""},
		{user + " OS_AUTH_URL=http://alice:hunter2/x@cloud.test/v3", ""},
		{user + " OS_AUTH_URL=http://alice:1/hunter2@cloud.test/v3", ""},
		{user + " OS_AUTH_URL=http://alice:hunter2%zz@cloud.test/v3", ""},
		{user + " OS_AUTH_URL=http://cloud.test/v3?password=hunter2", ""},
		{"OS_USERNAME=alice OS_PASSWORD=x OS_AUTH_URL=http://alice:hunter2@cloud.test/down", ""},
		{"OS_USERNAME=alice OS_PASSWORD=x OS_AUTH_URL=http://hunter2@cloud.test/down/v3", ""},
		{valid, ""},
		{valid + " OS_APPLICATION_CREDENTIAL_ID=1 OS_APPLICATION_CREDENTIAL_SECRET=hunter2", ""},
		{valid + " OS_INTERFACE=" + secret, ""},
		{valid + " OS_AUTH_TYPE=" + secret, ""},
		{valid + " OS_CACERT=" + secret, ""},
		{valid + " OS_CERT=clouds.yaml OS_KEY=-----BEGIN\nhunter2\n", ""},
		{"OS_CLOUD=" + secret, ""},
		{"OS_CLOUD=test OS_CLIENT_CONFIG_FILE={password:hunter2}", ""},
		{"OS_CLOUD=test", "  password: *hunter2"},
		{"OS_CLOUD=test", "  password: &hunter2"},
		{"OS_CLOUD=test", "  password: !hunter2"},
		{"OS_CLOUD=test", "  password: [hunter2]"},
		{"OS_CLOUD=test", "  password: \"hunter2"},
		{"OS_CLOUD=test", "  password:hunter2"},
		{"OS_CLOUD=test", "  hunter2: a\n      hunter2: b"},
		{"OS_CLOUD=test", "  password: x\n    verify: hunter2"},
	}
	for i, test := range tests {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			configure(t, test.environment, map[string]string{"clouds.yaml": cloudsYAML(testURL, "  username: alice", test.lines)})
			synctest.Test(t, func(t *testing.T) {
				cloud := cloudtest.New()
				cloud.Intercept = func(w http.ResponseWriter, r *http.Request) bool {
					if strings.HasPrefix(r.URL.Path, "/down") {
						panic(http.ErrAbortHandler)
					}
					request, _ := io.ReadAll(r.Body)
					w.WriteHeader(http.StatusBadRequest)
					fmt.Fprintf(w, `{"error": {"message": %q}}`, "invalid input: "+string(request))
					return true
				}

				var log bytes.Buffer
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				_, err := openstack.Login(ctx, openstack.Options{Transport: cloud, Logger: slog.New(slog.NewTextHandler(&log, nil))})
				if err == nil || strings.Contains(err.Error()+log.String(), secret) {
					t.Errorf("%+v: the error is %v, and the log:\n%s", test, err, &log)
				}
			})
		})
	}
}

// TestGatewayPassword checks that user and password in the URL still reach the identity service.
func TestGatewayPassword(t *testing.T) {
	cloud := cloudtest.New()
	cloud.Intercept = func(_ http.ResponseWriter, r *http.Request) bool {
		if user, password, _ := r.BasicAuth(); user != "gate" || password != "way" {
			t.Errorf("%s has the user %q with the password %q", r.URL, user, password)
		}
		return false
	}

	opts := options(cloud)
	opts.AuthURL = "http://gate:way@cloud.test/identity/v3"
	login(t, opts)
}

// TestRealLogins logs in to a real Keystone in the ways that the openstack command accepts.
func TestRealLogins(t *testing.T) {
	needRealCloud(t)
	url, user, password, project := os.Getenv("OS_AUTH_URL"), os.Getenv("OS_USERNAME"), os.Getenv("OS_PASSWORD"), os.Getenv("OS_PROJECT_NAME")
	app := newApplicationCredential(t, url)
	container := newContainer(t)

	byName := "  application_credential_name: " + app.Name
	tests := map[string]struct{ environment, file string }{
		"OS_PASSWORD": {"OS_PASSWORD=" + password, cloudsYAML(url, "  username: "+user, "  project_name: "+project)},
		"tenant_name": {"", cloudsYAML(url, "  username: "+user, "  password: "+password, "  tenant_name: "+project)},
		"application credential by ID": {"OS_APPLICATION_CREDENTIAL_SECRET=" + app.Secret,
			cloudsYAML(url, "  application_credential_id: "+app.ID, "auth_type: v3applicationcredential")},
		"application credential by name": {"",
			cloudsYAML(url, "  username: "+user, byName, "  application_credential_secret: '"+app.Secret+"'")},
		"application credential by name in variables": {"OS_CLOUD= OS_AUTH_URL=" + url + " OS_USERNAME=" + user +
			" OS_APPLICATION_CREDENTIAL_NAME=" + app.Name + " OS_APPLICATION_CREDENTIAL_SECRET=" + app.Secret, ""},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			configure(t, "OS_CLOUD=test "+test.environment, map[string]string{"clouds.yaml": test.file})
			for _, err := range login(t, openstack.Options{}).Objects(t.Context(), container, "") {
				t.Error(err)
			}
		})
	}

	login(t, openstack.Options{
		AuthURL:                     url,
		Username:                    user,
		ApplicationCredentialName:   app.Name,
		ApplicationCredentialSecret: app.Secret,
	})
}

// newApplicationCredential creates one for the user of the OS_* variables.
func newApplicationCredential(t *testing.T, url string) *applicationcredentials.ApplicationCredential {
	t.Helper()
	provider, err := identity.NewClient(url)
	must(t, err)
	keystone, err := identity.NewIdentityV3(provider, gophercloud.EndpointOpts{})
	must(t, err)

	// The client waits for Keystone, which an earlier test may have killed.
	login(t, openstack.Options{})
	user, err := tokens.Create(ctx, keystone, &tokens.AuthOptions{
		Username: os.Getenv("OS_USERNAME"),
		Password: os.Getenv("OS_PASSWORD"),
		DomainID: os.Getenv("OS_USER_DOMAIN_ID"),
	}).ExtractUser()
	must(t, err)

	shared, err := client.Service(ctx, "object-store")
	must(t, err)
	keystone.ProviderClient = shared.ProviderClient
	app, err := applicationcredentials.Create(ctx, keystone, user.ID, applicationcredentials.CreateOpts{
		Name: fmt.Sprintf("kith-test-%d", time.Now().UnixNano()),
	}).Extract()
	must(t, err)

	t.Cleanup(func() { must(t, applicationcredentials.Delete(ctx, keystone, user.ID, app.ID).ExtractErr()) })
	return app
}
