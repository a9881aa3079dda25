package provider

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/go-viper/mapstructure/v2"
	"github.com/spf13/pflag"
	"github.com/spf13/viper"

	"github.com/kith-go/kith/internal/base/redact"
	"github.com/kith-go/kith/internal/base/textfile"
)

// defaultPriority is the priority of tasks if the configuration sets none.
const defaultPriority = 50

// Config is the configuration of a provider, from flags and a file. It must be created with NewConfig. It is safe for
// concurrent use after LoadConfig.
type Config struct {
	viper *viper.Viper
	flags *pflag.FlagSet
}

// ConfigData is the content of the configuration file. In the file, a timeout may also be a duration
// such as "30s"; [Config.Unmarshal] rounds it up to whole seconds.
type ConfigData struct {
	// SocketDir is the directory of the sockets, the same as for kith agent --socket-dir. The owner
	// of the directory can offer tasks in place of this provider. Do not use the default on a
	// machine with other users: any of them can create the directory first.
	SocketDir string `json:"socket_dir"`
	// ServiceName is the name of the provider in the names of its sockets.
	ServiceName string `json:"service_name"`
	// CoordinatorURL is where the provider sends requests.
	CoordinatorURL string `json:"coordinator_url"`
	// DefaultPriority is the priority of tasks that set none. Lower values are preferred.
	DefaultPriority uint `json:"default_priority"`
	// LogLevel is debug, info, warning or error.
	LogLevel string `json:"log_level"`
	// DefaultTimeout is the timeout of tasks that set none, in seconds.
	DefaultTimeout uint64 `json:"default_timeout"`
	// RequestTimeout is how long to wait for responses, in seconds; 0 means one minute.
	RequestTimeout uint64 `json:"request_timeout"`
	// Tasks has settings of tasks by name. The case of names does not matter.
	Tasks map[string]*TaskConfigData `json:"tasks"`
}

// TaskConfigData has the settings of a task.
type TaskConfigData struct {
	// Priority determines which provider of the task is asked first. Lower values are preferred.
	Priority uint `json:"priority"`
	// Timeout is the value of Config.TaskTimeout, in seconds.
	Timeout uint64 `json:"timeout"`
}

// NewConfig returns a configuration and adds its flags to flagSet, by default the flags of the command line. v may be
// nil. Parse the flags, then call LoadConfig.
func NewConfig(flagSet *pflag.FlagSet, v *viper.Viper) *Config {
	if flagSet == nil {
		flagSet = pflag.CommandLine
	}
	if v == nil {
		v = viper.New()
	}
	flagSet.StringP("config_file", "c", "", "path to config `file`")
	flagSet.StringP("service_name", "n", "", "`name` of this provider")
	flagSet.StringP("socket_dir", "s", "/tmp/mistify", "base `directory` of the sockets")
	flagSet.UintP("default_priority", "p", defaultPriority, "`priority` of tasks without one; lower values are preferred")
	flagSet.StringP("coordinator_url", "u", "", "`url` of the coordinator, such as unix:///tmp/mistify/coordinator/alpha.sock")
	flagSet.StringP("log_level", "l", "warning", "`level` to log: debug, info, warning or error")
	flagSet.VarP(new(secondsFlag), "request_timeout", "t", "`seconds` to wait for responses; 0 means 60")
	for _, name := range []string{"config_file", "service_name", "socket_dir", "default_priority", "coordinator_url", "log_level", "request_timeout"} {
		_ = v.BindPFlag(name, flagSet.Lookup(name)) // fails only for a nil flag
	}
	return &Config{viper: v, flags: flagSet}
}

// LoadConfig reads the configuration file, if the flag config_file names one, and validates the
// configuration. All flags of the flag set, including the program's own, become keys of the
// configuration. Flags that are set take precedence over the file.
//
// The file is JSON, or YAML or TOML if its name says so, in UTF-8 or UTF-16, and has at most 16 MiB.
// A repeated key is an error.
func (c *Config) LoadConfig() error {
	if err := c.viper.BindPFlags(c.flags); err != nil {
		return fmt.Errorf("provider: binding flags: %w", err)
	}

	if file := c.viper.GetString("config_file"); file != "" {
		if err := c.readFile(file); err != nil {
			return fmt.Errorf("provider: reading the configuration: %w", err)
		}
	}
	return c.Validate()
}

// Validate returns an error if a required value is missing, or if a value is invalid, such as a
// priority or timeout that is not a number.
func (c *Config) Validate() error {
	coordinator := c.text("coordinator_url")
	switch {
	case c.SocketDir() == "":
		return errors.New("missing socket_dir")
	case c.ServiceName() == "":
		return errors.New("missing service_name")
	case strings.Contains(c.ServiceName(), "/"):
		return errors.New("invalid service_name: it is part of file names and must not contain a slash")
	case coordinator == "":
		return errors.New("missing coordinator_url")
	}

	if _, err := url.ParseRequestURI(coordinator); err != nil {
		return fmt.Errorf("invalid coordinator_url %q: use a URL such as unix:///tmp/mistify/coordinator/alpha.sock", redact.URL(coordinator))
	}
	if _, err := c.logLevel(); err != nil {
		return err
	}

	return errors.Join(
		check(c, "default_priority", parsePriority),
		check(c, "default_timeout", parseTimeout),
		check(c, "request_timeout", parseTimeout),
		c.validateTasks(),
	)
}

// validateTasks checks the settings of all tasks that the configuration names.
func (c *Config) validateTasks() error {
	if !c.isObject("tasks") {
		return errors.New(`invalid tasks: use an object such as {"CPUInfo": {"priority": 60}}`)
	}

	var errs []error
	for _, name := range slices.Sorted(maps.Keys(c.viper.GetStringMap("tasks"))) {
		errs = append(errs, c.validateTask(name))
	}
	return errors.Join(errs...)
}

func (c *Config) validateTask(name string) error {
	key := "tasks." + name
	if !c.isObject(key) {
		return fmt.Errorf(`invalid %s: use an object such as {"priority": 60}`, key)
	}
	return errors.Join(check(c, key+".priority", parsePriority), check(c, key+".timeout", parseTimeout))
}

// isObject reports whether a key is absent or has keys of its own.
func (c *Config) isObject(key string) bool {
	value := c.viper.Get(key)
	return value == nil || reflect.TypeOf(value).Kind() == reflect.Map
}

// check returns an error if a key has a value that parse rejects.
func check[T any](c *Config, key string, parse func(any) (T, error)) error {
	value := c.viper.Get(key)
	if value == nil {
		return nil
	}
	if _, err := parse(value); err != nil {
		return fmt.Errorf("invalid %s: %w", key, err)
	}
	return nil
}

// text returns the value of a key without the space around it.
func (c *Config) text(key string) string { return textfile.Trim(c.viper.GetString(key)) }

// SocketDir returns the directory of the sockets.
func (c *Config) SocketDir() string { return c.text("socket_dir") }

// StreamDir returns the directory for the sockets of a task's streams.
func (c *Config) StreamDir(taskName string) string {
	return filepath.Join(c.SocketDir(), "streams", taskName, c.ServiceName())
}

// ServiceName returns the name of the provider.
func (c *Config) ServiceName() string { return c.text("service_name") }

// CoordinatorURL returns the URL for requests, or nil if it is invalid.
func (c *Config) CoordinatorURL() *url.URL {
	u, err := url.ParseRequestURI(c.text("coordinator_url"))
	if err != nil {
		return nil
	}
	return u
}

// RequestTimeout returns how long to wait for responses, or 0 for the default of acomm.
func (c *Config) RequestTimeout() time.Duration { return c.timeout("request_timeout") }

// TaskPriority returns the priority of a task, or the default priority.
func (c *Config) TaskPriority(taskName string) int {
	for _, key := range []string{"tasks." + taskName + ".priority", "default_priority"} {
		if priority, err := parsePriority(c.viper.Get(key)); err == nil {
			return priority
		}
	}
	return defaultPriority
}

// TaskTimeout returns the timeout of a task, or the default timeout. The server does not enforce it:
// that is up to the handler.
func (c *Config) TaskTimeout(taskName string) time.Duration {
	return c.timeout("tasks."+taskName+".timeout", "default_timeout")
}

// timeout returns the value of the first key that is set, or 0.
func (c *Config) timeout(keys ...string) time.Duration {
	for _, key := range keys {
		if d, err := parseTimeout(c.viper.Get(key)); err == nil {
			return d
		}
	}
	return 0
}

// Unmarshal stores the configuration in a struct, by the mapstructure or json tags of fields, or their names.
// A value that is not a whole number is an error for an integer field.
func (c *Config) Unmarshal(rawVal interface{}) error { return c.viper.Unmarshal(rawVal, byTags) }

// UnmarshalKey stores the value of one key in a struct or variable, as Unmarshal does.
func (c *Config) UnmarshalKey(key string, rawVal interface{}) error {
	return c.viper.UnmarshalKey(key, rawVal, byTags)
}

func byTags(c *mapstructure.DecoderConfig) {
	c.TagName = "mapstructure,json"
	c.DecodeHook = mapstructure.ComposeDecodeHookFunc(c.DecodeHook, decodeSettings, decodeInteger)
}

// SetupLogging makes the standard loggers of log and log/slog write JSON to standard error, at the
// configured level and above. Messages of package log have no level and are always written.
func (c *Config) SetupLogging() error {
	level, err := c.logLevel()
	if err != nil {
		return err
	}
	slog.SetLogLoggerLevel(level)
	slog.SetDefault(slog.New(slog.NewJSONHandler(os.Stderr, &slog.HandlerOptions{Level: level})))
	return nil
}

func (c *Config) logLevel() (slog.Level, error) {
	switch name := c.text("log_level"); strings.ToLower(name) {
	case "debug":
		return slog.LevelDebug, nil
	case "info":
		return slog.LevelInfo, nil
	case "warn", "warning":
		return slog.LevelWarn, nil
	case "error", "fatal", "panic":
		return slog.LevelError, nil
	default:
		return 0, fmt.Errorf("invalid log_level %q: use debug, info, warning or error", name)
	}
}
