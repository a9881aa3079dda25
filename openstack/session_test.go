package openstack_test

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/openstack"
	"github.com/kith-go/kith/openstack/internal/cloudtest"
)

// options are the credentials of a cloud in memory.
func options(cloud *cloudtest.Cloud) openstack.Options {
	return openstack.Options{
		AuthURL: cloud.URL + "/identity", Username: cloudtest.Username, Password: cloudtest.Password, ProjectName: cloudtest.Project,
		Transport: cloud,
	}
}

func login(t *testing.T, opts openstack.Options) *openstack.Client {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	client, err := openstack.Login(ctx, opts)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close() })
	return client
}

func TestLogin(t *testing.T) {
	cloud := cloudtest.New()
	cloud.Serve(t)
	t.Setenv("OS_AUTH_URL", "")
	tests := map[string]func(t *testing.T) openstack.Options{
		"options": func(t *testing.T) openstack.Options { return options(cloud) },
		"identity v2": func(t *testing.T) openstack.Options {
			opts := options(cloud)
			opts.AuthURL += "/v2.0"
			return opts
		},
		"environment": func(t *testing.T) openstack.Options {
			for name, value := range cloud.Environment() {
				t.Setenv(name, value)
			}
			return openstack.Options{}
		},
		"clouds.yaml": func(t *testing.T) openstack.Options {
			file := filepath.Join(t.TempDir(), "clouds.yaml")
			text := "clouds:\n  test:\n    region_name: one\n    auth:\n      auth_url: " + cloud.URL + "/identity/v3\n" +
				"      username: alice\n      password: secret\n      project_name: demo\n      user_domain_name: Default\n"
			if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			t.Setenv("OS_CLIENT_CONFIG_FILE", file)
			return openstack.Options{Cloud: "test"}
		},
	}
	for name, prepare := range tests {
		t.Run(name, func(t *testing.T) {
			client := login(t, prepare(t))
			for _, err := range client.Containers(t.Context()) {
				t.Fatal(err)
			}
		})
	}
	t.Run("no credentials", func(t *testing.T) {
		if _, err := openstack.Login(t.Context(), openstack.Options{}); !errors.Is(err, openstack.ErrNoCredentials) {
			t.Fatalf("got %v, want ErrNoCredentials", err)
		}
	})
}

// TestCredentials checks what the identity service receives for the variables of common openrc files.
func TestCredentials(t *testing.T) {
	cloud := cloudtest.New()
	var sent string
	cloud.Intercept = func(w http.ResponseWriter, r *http.Request) bool {
		body, _ := io.ReadAll(r.Body)
		sent = string(body)
		w.WriteHeader(http.StatusUnauthorized)
		return true
	}
	tests := []struct {
		name, environment string
		want              []string
	}{
		{
			"Horizon's file", "OS_USERNAME=alice OS_PASSWORD=secret OS_PROJECT_ID=1234 OS_PROJECT_NAME=demo OS_USER_DOMAIN_NAME=Default OS_PROJECT_DOMAIN_ID=default",
			[]string{`"user":{"domain":{"name":"Default"},"name":"alice","password":"secret"}`, `"scope":{"project":{"id":"1234"}}`},
		},
		{
			"project by name", "OS_USERNAME=alice OS_PASSWORD=secret OS_PROJECT_NAME=demo OS_USER_DOMAIN_NAME=people OS_PROJECT_DOMAIN_NAME=work",
			[]string{`"user":{"domain":{"name":"people"},"name":"alice","password":"secret"}`, `"scope":{"project":{"domain":{"name":"work"},"name":"demo"}}`},
		},
		{
			"a file for v2", "OS_USERNAME=alice OS_PASSWORD=secret OS_TENANT_NAME=demo",
			[]string{`"user":{"domain":{"id":"default"},"name":"alice","password":"secret"}`, `"scope":{"project":{"domain":{"id":"default"},"name":"demo"}}`},
		},
		{
			"user by ID", "OS_USER_ID=5678 OS_PASSWORD=secret OS_PROJECT_NAME=demo",
			[]string{`"user":{"id":"5678","password":"secret"}`, `"scope":{"project":{"domain":{"id":"default"},"name":"demo"}}`},
		},
		{
			"application credential", "OS_AUTH_TYPE=v3applicationcredential OS_APPLICATION_CREDENTIAL_ID=abcd OS_APPLICATION_CREDENTIAL_SECRET=secret",
			[]string{`"methods":["application_credential"]`, `"application_credential":{"id":"abcd","secret":"secret"}`},
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			for name := range cloud.Environment() {
				t.Setenv(name, "")
			}
			t.Setenv("OS_AUTH_URL", cloud.URL+"/identity/v3")
			for variable := range strings.FieldsSeq(test.environment) {
				name, value, _ := strings.Cut(variable, "=")
				t.Setenv(name, value)
			}
			if _, err := openstack.Login(t.Context(), openstack.Options{Transport: cloud}); !errors.Is(err, openstack.ErrCredentials) {
				t.Error(err)
			}
			for _, want := range test.want {
				if !strings.Contains(sent, want) {
					t.Errorf("sent %s\nwant %s", sent, want)
				}
			}
		})
	}
}

// TestWrongCredentials checks that callers learn of wrong credentials at once, and that the client does not repeat
// them.
func TestWrongCredentials(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cloud := cloudtest.New()
		wrong := options(cloud)
		wrong.Password = "wrong"
		start := time.Now()
		_, err := openstack.Login(t.Context(), wrong)
		if !errors.Is(err, openstack.ErrCredentials) {
			t.Fatalf("got %v, want ErrCredentials", err)
		}
		if reply, ok := errors.AsType[*openstack.Error](err); !ok || reply.Status != http.StatusUnauthorized || reply.RequestID == "" {
			t.Errorf("got %#v, want an Error with status and request ID", err)
		}
		if took := time.Since(start); took > 0 {
			t.Errorf("took %v", took)
		}

		// The password changes while the program runs, and the token is revoked.
		client := login(t, options(cloud))
		var attempts atomic.Int32
		cloud.Intercept = func(w http.ResponseWriter, r *http.Request) bool {
			if !strings.HasSuffix(r.URL.Path, "/auth/tokens") {
				return false
			}
			attempts.Add(1)
			w.WriteHeader(http.StatusUnauthorized)
			return true
		}
		time.Sleep(time.Minute)
		cloud.Revoke()
		var calls sync.WaitGroup
		for range 100 {
			calls.Go(func() {
				if _, err := client.Object(t.Context(), "c", "o"); !errors.Is(err, openstack.ErrCredentials) {
					t.Errorf("got %v, want ErrCredentials", err)
				}
			})
		}
		calls.Wait()
		if n := attempts.Load(); n != 1 {
			t.Errorf("%d attempts to log in, want 1", n)
		}
	})
}

// TestExpiry checks that a token is replaced in the background, before it expires, and that nobody waits for that.
func TestExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cloud := cloudtest.New()
		client := login(t, options(cloud))
		must(t, client.CreateContainer(t.Context(), "c", nil))
		for range 300 {
			time.Sleep(time.Minute)
			start := time.Now()
			for _, err := range client.Containers(t.Context()) {
				must(t, err)
			}
			if took := time.Since(start); took > 0 {
				t.Errorf("a call took %v", took)
			}
		}
		if n := cloud.Logins(); n != 6 {
			t.Errorf("%d logins in five hours, want 6: at 0, 55, 110, 165, 220 and 275 minutes", n)
		}
	})
}

// TestThousandsWait checks that one login serves 4,000 callers whose token was revoked, although the first of them
// gives up.
func TestThousandsWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cloud := cloudtest.New()
		client := login(t, options(cloud))
		must(t, client.CreateContainer(t.Context(), "c", nil))
		time.Sleep(time.Minute)
		cloud.Revoke()
		cloud.Intercept = func(_ http.ResponseWriter, r *http.Request) bool {
			if strings.HasPrefix(r.URL.Path, "/identity") {
				time.Sleep(time.Second)
			}
			return false
		}
		impatient, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		defer cancel()
		if _, err := client.Object(impatient, "c", "o"); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v, want DeadlineExceeded", err)
		}
		start := time.Now()
		var calls sync.WaitGroup
		for range 4000 {
			calls.Go(func() {
				for _, err := range client.Objects(t.Context(), "c", "") {
					t.Error(err)
				}
			})
		}
		calls.Wait()
		if n := cloud.Logins(); n != 2 {
			t.Errorf("%d logins, want 2", n)
		}
		if took := time.Since(start); took > 2*time.Second {
			t.Errorf("took %v", took)
		}
	})
}

// TestIdentityDown checks that calls wait while there is no token to be had, within their contexts.
func TestIdentityDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cloud := cloudtest.New()
		cloud.SetDown(true)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		_, err := openstack.Login(ctx, options(cloud))
		if !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "unexpected EOF") {
			t.Errorf("got %v, want a timeout with its cause", err)
		}

		time.AfterFunc(30*time.Second, func() { cloud.SetDown(false) })
		start := time.Now()
		login(t, options(cloud))
		if took := time.Since(start); took < 30*time.Second || took > 36*time.Second {
			t.Errorf("login took %v after an outage of 30s", took)
		}
	})
}

// TestServiceRefusesTokens checks that a service that refuses valid tokens does not cause a login for each request.
func TestServiceRefusesTokens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cloud := cloudtest.New()
		client := login(t, options(cloud))
		cloud.Intercept = func(w http.ResponseWriter, r *http.Request) bool {
			refuse := strings.HasPrefix(r.URL.Path, "/swift")
			if refuse {
				w.WriteHeader(http.StatusUnauthorized)
			}
			return refuse
		}
		start := time.Now()
		for range 10 {
			_, err := client.Object(t.Context(), "c", "o")
			if reply, ok := errors.AsType[*openstack.Error](err); !ok || reply.Status != http.StatusUnauthorized || errors.Is(err, openstack.ErrCredentials) {
				t.Errorf("got %v, want the 401 of the service", err)
			}
		}
		if n, limit := cloud.Logins(), int(time.Since(start).Seconds())+2; n > limit {
			t.Errorf("%d logins, want at most one a second: %d", n, limit)
		}
	})
}

// TestManyCallers makes 10,000 calls from 200 goroutines while tokens expire every second and the identity service
// restarts. Each call has 20 seconds. None may fail, and there is at most one login per expiry.
func TestManyCallers(t *testing.T) {
	long.Test(t)
	t.Run("virtual time", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { testManyCallers(t, cloudtest.New()) })
	})
	t.Run("tcp", func(t *testing.T) {
		cloud := cloudtest.New()
		cloud.Serve(t)
		testManyCallers(t, cloud)
	})
}

func TestNilPointerAsTransport(t *testing.T) {
	cloud := cloudtest.New()
	cloud.Serve(t)
	opts := options(cloud)
	opts.Transport = (*http.Transport)(nil)
	must(t, login(t, opts).CreateContainer(t.Context(), "c", nil))
}

func testManyCallers(t *testing.T, cloud *cloudtest.Cloud) {
	const callers, calls = 200, 50
	cloud.Lifetime = time.Second
	opts := options(cloud)
	if strings.Contains(cloud.URL, "127.0.0.1") {
		opts.Transport = nil
	}
	opts.Logger = slog.New(slog.DiscardHandler)
	start := time.Now()
	client := login(t, opts)
	must(t, client.CreateContainer(t.Context(), "c", nil))

	restarts := make(chan struct{})
	go func() {
		defer close(restarts)
		for range 3 {
			time.Sleep(time.Second)
			cloud.SetDown(true)
			time.Sleep(time.Second)
			cloud.SetDown(false)
		}
	}()
	var wg sync.WaitGroup
	for range callers {
		wg.Go(func() {
			for range calls {
				time.Sleep(rand.N(200 * time.Millisecond))
				ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
				for _, err := range client.Containers(ctx) {
					if err != nil {
						t.Error(err)
					}
				}
				cancel()
			}
		})
	}
	wg.Wait()
	<-restarts
	elapsed := time.Since(start)
	if n, limit := cloud.Logins(), int(elapsed/cloud.Lifetime)+1; n > limit {
		t.Errorf("%d logins in %v, want at most %d: one per expiry", n, elapsed, limit)
	}
	t.Logf("%d calls, %d logins in %v", callers*calls, cloud.Logins(), elapsed)
}

// TestClose checks that Close ends a login in progress and the calls that wait for it.
func TestClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cloud := cloudtest.New()
		client := login(t, options(cloud))
		cloud.SetDown(true)
		cloud.Revoke()
		result := make(chan error)
		go func() {
			_, err := client.Object(t.Context(), "c", "o")
			result <- err
		}()
		time.Sleep(10 * time.Second)
		client.Close()
		if err := <-result; !errors.Is(err, openstack.ErrClosed) {
			t.Errorf("got %v, want ErrClosed", err)
		}
	})
}
