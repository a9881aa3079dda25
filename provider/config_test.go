package provider

import (
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"
	"github.com/spf13/viper"

	"github.com/kith-go/kith/internal/base/textfile/savedforms"
	"github.com/kith-go/kith/provider/acomm"
)

// required are flags for the values without a default.
var required = []string{"-n", "simple", "-u", "unix:///run/x/coordinator/alpha.sock"}

// loadFile loads a configuration from a file with this name and content.
func loadFile(t *testing.T, name string, content []byte) (*Config, error) {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
	return loadFlags(t, nil, "-c", path)
}

func loadFlags(t *testing.T, v *viper.Viper, args ...string) (*Config, error) {
	t.Helper()
	flags := pflag.NewFlagSet("test", pflag.ContinueOnError)
	config := NewConfig(flags, v)
	if err := flags.Parse(args); err != nil {
		t.Fatal(err)
	}
	return config, config.LoadConfig()
}

func TestSavedForms(t *testing.T) {
	const (
		json = "{\n\"service_name\": \"café\",\n\"coordinator_url\": \"unix:///a\",\n\"tasks\": {\"CPUInfo\": {\"priority\": 60, \"timeout\": \"30s\"}}\n}\n"
		yaml = "service_name: café\ncoordinator_url: unix:///a\ntasks:\n  CPUInfo:\n    priority: 60\n    timeout: 30s\n"
		toml = "service_name = \"café\"\ncoordinator_url = \"unix:///a\"\n[tasks.CPUInfo]\npriority = 60\ntimeout = \"30s\"\n"
	)
	for name, text := range map[string]string{
		"config.json": json, "CONFIG.JSON": json, "config": json, "config.json.txt": json, "config.yaml": yaml, "config.toml": toml,
	} {
		for _, form := range savedforms.All(text) {
			if text == yaml && strings.Contains(form.Name, "space") {
				continue // indentation has a meaning
			}
			c, err := loadFile(t, name, form.Data)
			if err != nil {
				t.Errorf("%s, %s: %v", name, form.Name, err)
			} else if c.ServiceName() != "café" || c.TaskPriority("CPUInfo") != 60 || c.TaskTimeout("CPUInfo") != 30*time.Second {
				t.Errorf("%s, %s: got %v", name, form.Name, c.viper.AllSettings())
			}
		}
	}
}

func TestUnreadableFiles(t *testing.T) {
	for text, want := range map[string]string{
		"{\"default_priority\": 60,\n\"default_priority\": 70}":        "line 2",
		"{\"default_priority\": 60,\n\"Default_Priority\": 70}":        "line 2",
		"{\"tasks\": {\"CPUInfo\": {},\n\n\"cpuinfo\": {}}}":           "line 3",
		`{“service_name”: "simple"}`:                                   "typographic quote",
		`{"service_name": "simple",}`:                                  "comma",
		"{\"service_name\": \"caf\xe9\"}":                              "UTF-8",
		`[]`:                                                           "JSON object",
		``:                                                             "empty",
		`{"tasks": [{"priority": 60}]}`:                                "invalid tasks",
		`{"tasks": {"CPUInfo": 60}}`:                                   "invalid tasks.cpuinfo",
		`{"tasks": {"disk.info": {"priority": "low"}}}`:                "invalid tasks.disk.info.priority",
		`{"request_timeout": "30s", "default_timeout": "1 fortnight"}`: "invalid default_timeout",
	} {
		if _, err := newConfig(t, text, required...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}

	huge := filepath.Join(t.TempDir(), "config.json")
	if err := os.WriteFile(huge, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(huge, 2<<30); err != nil {
		t.Fatal(err)
	}
	if _, err := loadFlags(t, nil, "-c", huge); err == nil || !strings.Contains(err.Error(), "16 MiB") {
		t.Errorf("2 GiB: %v", err)
	}
}

func TestPriorities(t *testing.T) {
	const invalid = -1
	for value, want := range map[string]int{
		`60`: 60, `0`: 0, `60.0`: 60, `6e1`: 60, `"60"`: 60, `" 60 "`: 60, `"060"`: 60, `null`: 50,
		`"low"`: invalid, `""`: invalid, `-1`: invalid, `60.5`: invalid, `"1,000"`: invalid, `"0x10"`: invalid,
		`true`: invalid, `[60]`: invalid, `{"a": 60}`: invalid, `1e30`: invalid, `"NaN"`: invalid,
	} {
		for _, form := range []string{`{"default_priority": %s}`, `{"tasks": {"T": {"priority": %s}}}`} {
			file := fmt.Sprintf(form, value)
			c, err := newConfig(t, file, required...)
			if want == invalid {
				if err == nil || !strings.Contains(err.Error(), "priority") {
					t.Errorf("%s: %v", file, err)
				}
			} else if err != nil || c.TaskPriority("T") != want {
				t.Errorf("%s: got %d, %v", file, c.TaskPriority("T"), err)
			}
		}
	}
}

func TestTimeouts(t *testing.T) {
	const invalid = -1
	for value, want := range map[string]time.Duration{
		`30`: 30 * time.Second, `"30"`: 30 * time.Second, `"30s"`: 30 * time.Second, `" 30 s "`: 30 * time.Second,
		`"1m 30s"`: 90 * time.Second, `0.5`: time.Second / 2, `"500ms"`: time.Second / 2, `0`: 0, `null`: 0,
		`"soon"`: invalid, `""`: invalid, `-1`: invalid, `"-5s"`: invalid, `"1 000s"`: invalid, `"0,5"`: invalid,
		`false`: invalid, `30000000000`: invalid,
	} {
		file := fmt.Sprintf(`{"request_timeout": %s, "default_timeout": %[1]s, "tasks": {"T": {"timeout": %[1]s}}}`, value)
		c, err := newConfig(t, file, required...)
		if want == invalid {
			if err == nil || strings.Count(err.Error(), "timeout: ") != 3 {
				t.Errorf("%s: %v", value, err)
			}
			continue
		}
		if err != nil || c.RequestTimeout() != want || c.TaskTimeout("T") != want || c.TaskTimeout("Other") != want {
			t.Errorf("%s: got %v, %v, %v", value, c.RequestTimeout(), c.TaskTimeout("T"), err)
		}

		var data ConfigData
		var task TaskConfigData
		seconds := uint64((want + time.Second - 1) / time.Second)
		if err := c.Unmarshal(&data); err != nil || data.RequestTimeout != seconds || data.DefaultTimeout != seconds {
			t.Errorf("%s: got %+v, %v", value, data, err)
		}
		if err := c.UnmarshalKey("tasks.T", &task); err != nil || task.Timeout != seconds {
			t.Errorf("%s: got %+v, %v", value, task, err)
		}
	}

	c, err := loadFlags(t, nil, append(required, "-t", "2m")...)
	if seconds, _ := c.flags.GetUint64("request_timeout"); err != nil || c.RequestTimeout() != 2*time.Minute || seconds != 120 {
		t.Errorf("flag: got %v, %d, %v", c.RequestTimeout(), seconds, err)
	}
}

// TestOwnSettings: the program's own flags and keys reach Unmarshal.
func TestOwnSettings(t *testing.T) {
	type settings struct {
		Pool    string        `json:"pool"`
		Workers uint          `json:"workers"`
		Mode    uint32        `json:"mode"`
		Wait    time.Duration `json:"wait"`
	}
	v := viper.New()
	flags := pflag.NewFlagSet("test", pflag.ContinueOnError)
	config := NewConfig(flags, v)
	flags.String("pool", "", "")
	flags.Uint("workers", 4, "")
	flags.Duration("wait", time.Minute, "")
	v.Set("mode", "0644")
	if err := flags.Parse(append(required, "--pool", "tank")); err != nil {
		t.Fatal(err)
	}
	if err := config.LoadConfig(); err != nil {
		t.Fatal(err)
	}

	var got settings
	if err := config.Unmarshal(&got); err != nil || got != (settings{"tank", 4, 0o644, time.Minute}) {
		t.Errorf("got %+v, %v", got, err)
	}

	for _, value := range []any{"", "many", false, -1, 1.5} {
		v.Set("workers", value)
		if err := config.Unmarshal(&got); err == nil || !strings.Contains(err.Error(), "workers") {
			t.Errorf("%#v: got %d, %v", value, got.Workers, err)
		}
	}
}

func TestNewServerValidates(t *testing.T) {
	for _, config := range []*Config{nil, {}, NewConfig(pflag.NewFlagSet("test", pflag.ContinueOnError), nil)} {
		if server, err := NewServer(config); server != nil || err == nil {
			t.Errorf("got %v, %v", server, err)
		}
	}
}

func TestStartRefusesInvalidTasks(t *testing.T) {
	t.Setenv("TASKS_SLOW_PRIORITY", "low")
	valid := func(*acomm.Request) (interface{}, *url.URL, error) { return nil, nil, nil }

	for _, tc := range []struct {
		name    string
		handler TaskHandler
		want    string
	}{
		{"", valid, "missing name"},
		{"Nil", nil, "missing handler"},
		{"Slow", valid, "invalid tasks.Slow.priority"},
	} {
		v := viper.New()
		v.SetEnvKeyReplacer(strings.NewReplacer(".", "_"))
		v.AutomaticEnv()
		config, err := loadFlags(t, v, append(required, "-s", t.TempDir())...)
		if err != nil {
			t.Fatal(err)
		}
		server, err := NewServer(config)
		if err != nil {
			t.Fatal(err)
		}

		server.RegisterTask(tc.name, tc.handler)
		if err := server.Start(); err == nil || !strings.Contains(err.Error(), tc.want) {
			t.Errorf("got %v, want %q", err, tc.want)
		}
	}
}
