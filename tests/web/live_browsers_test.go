package web

import (
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/kith-go/kith/internal/testutil/need"
	"github.com/kith-go/kith/internal/testutil/process"
)

var withFirefox = flag.Bool("firefox", false, `also test in Firefox, as "make test-web" does`)

// firefoxSettings keep Firefox from asking any server but the test's.
const firefoxSettings = `
user_pref("network.dns.disabled", true);
user_pref("network.proxy.type", 0);
user_pref("network.manage-offline-status", false);
user_pref("network.captive-portal-service.enabled", false);
user_pref("network.connectivity-service.enabled", false);
user_pref("app.normandy.enabled", false);
user_pref("datareporting.policy.dataSubmissionEnabled", false);
user_pref("dom.push.connection.enabled", false);
`

// browsers load a page, which then has to report to its server by itself.
var browsers = map[string]func(t *testing.T, url string){
	"chromium": func(t *testing.T, url string) { open(t, startBrowser(t), url) },
	"firefox":  openInFirefox,
}

func openInFirefox(t *testing.T, url string) {
	if !*withFirefox {
		t.Skip(`left to "make test-web"`)
	}
	firefox, profile := need.Program(t, "firefox-esr", "firefox-esr"), t.TempDir()
	if err := os.WriteFile(filepath.Join(profile, "user.js"), []byte(firefoxSettings), 0o600); err != nil {
		t.Fatal(err)
	}

	cmd := exec.Command(firefox, "--headless", "--no-remote", "--profile", profile, url)
	cmd.Env = append(os.Environ(), "HOME="+profile)
	process.Start(t, cmd)
}
