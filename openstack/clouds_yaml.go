package openstack

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/kith-go/kith/internal/base/textfile"
)

// maxFileSize limits clouds.yaml, the files beside it, and certificates.
const maxFileSize = 4 << 20

// readCloud returns the settings of a cloud. It starts with the cloud's profile in
// clouds-public.yaml. clouds.yaml overrides the profile, and secure.yaml overrides both.
//
// gophercloud has a reader, too, but it ignores names that the openstack command accepts, such as
// tenant_name, and its errors quote passwords.
func readCloud(name string) (profile, error) {
	dirs := configDirs()
	clouds, err := findFile("clouds", "OS_CLIENT_CONFIG_FILE", dirs)
	if err != nil {
		return nil, err
	}
	if clouds.path == "" {
		return nil, fmt.Errorf("there is no clouds.yaml in %s", strings.Join(dirs, ", "))
	}

	dirs = slices.Insert(dirs, 0, filepath.Dir(clouds.path))
	secure, err := findFile("secure", "OS_CLIENT_SECURE_FILE", dirs)
	if err != nil {
		return nil, err
	}

	p := profile{}
	if err := cmp.Or(clouds.addTo(p, name), secure.addTo(p, name)); err != nil {
		return nil, err
	}
	if len(p) == 0 { // the name is not shown: it may be a secret in the wrong place
		return nil, fmt.Errorf("%s has no settings for the cloud that OS_CLOUD or the options name; its clouds are: %s",
			clouds.path, cmp.Or(strings.Join(clouds.names(), ", "), "none"))
	}
	if !p.has("profile") {
		return p, nil
	}

	public, err := findFile("clouds-public", "", dirs)
	if err != nil {
		return nil, err
	}
	base := profile{}
	if err := public.addTo(base, p["profile"]); err != nil {
		return nil, err
	}
	if len(base) == 0 && !p.has("auth_url") {
		return nil, fmt.Errorf("%s: the cloud's profile is not in a clouds-public.yaml: add auth_url to the cloud", clouds.path)
	}
	maps.Copy(base, p)
	return base, nil
}

// configDirs returns the directories in which the openstack command searches its files.
func configDirs() []string {
	dirs := []string{"."}
	if dir := os.Getenv("XDG_CONFIG_HOME"); dir != "" {
		dirs = append(dirs, filepath.Join(dir, "openstack"))
	}
	if dir, err := os.UserConfigDir(); err == nil {
		dirs = append(dirs, filepath.Join(dir, "openstack"))
	}
	if home, err := os.UserHomeDir(); err == nil {
		dirs = append(dirs, filepath.Join(home, ".config", "openstack"))
	}
	return slices.Compact(append(dirs, "/etc/xdg/openstack", "/etc/openstack"))
}

// cloudsFile is a clouds.yaml, secure.yaml or clouds-public.yaml. The zero value has no clouds.
type cloudsFile struct {
	path   string
	lines  []string
	clouds map[string]yaml.Node
}

// findFile reads the file that a variable names, or else the first file with the base name in the
// directories. It returns the zero value if there is none.
func findFile(base, variable string, dirs []string) (cloudsFile, error) {
	if path := textfile.Trim(os.Getenv(variable)); path != "" {
		file, err := readCloudsFile(path, base)
		if err != nil {
			return file, fmt.Errorf("%s: %w", variable, withoutSecretPath(err))
		}
		return file, nil
	}

	for _, dir := range dirs {
		for _, extension := range []string{".yaml", ".yml", ".json"} {
			file, err := readCloudsFile(filepath.Join(dir, base+extension), base)
			if !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrPermission) {
				return file, err
			}
		}
	}
	return cloudsFile{}, nil
}

func readCloudsFile(path, base string) (cloudsFile, error) {
	text, err := readText(path)
	if err != nil {
		return cloudsFile{}, err
	}

	f := cloudsFile{path: path, lines: strings.Split(string(text), "\n")}
	var document yaml.Node
	if err := yaml.Unmarshal(text, &document); err != nil {
		return f, f.yamlError(err)
	}
	if len(document.Content) == 0 {
		return f, nil
	}

	top, err := f.mapping(document.Content[0], "the file")
	if err != nil {
		return f, err
	}
	section := "clouds"
	if base == "clouds-public" {
		section = "public-clouds"
	}
	clouds := top[section]
	f.clouds, err = f.mapping(&clouds, section)
	return f, err
}

// readText reads a file as people save it. Text that is not UTF-8 is an error outside of comments.
func readText(path string) ([]byte, error) {
	text, err := textfile.ReadFile(path, maxFileSize)
	if errors.Is(err, textfile.ErrNotUTF8) {
		text, err = textfile.Decode(commentLine.ReplaceAll(text, nil))
	}
	return text, textfile.WithPath(err, path)
}

var commentLine = regexp.MustCompile(`(?m)^[ \t]*#.*$`)

// names returns the names of the clouds.
func (f cloudsFile) names() []string {
	var names []string
	for name, node := range f.clouds {
		if resolve(&node).Kind == yaml.MappingNode {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// addTo copies the settings of a cloud to p, if the file has the cloud.
func (f cloudsFile) addTo(p profile, name string) error {
	node := f.clouds[name]
	entry, err := f.mapping(&node, "the cloud")
	if err != nil {
		return err
	}
	node = entry["auth"]
	auth, err := f.mapping(&node, "auth")
	if err != nil {
		return err
	}

	// The first of several regions is the default. A region is a name, or a mapping that contains a
	// name.
	if regions := entry["regions"]; len(resolve(&regions).Content) > 0 && entry["region_name"].Kind == 0 {
		first := resolve(resolve(&regions).Content[0])
		entry["region_name"] = *first
		if region, err := f.mapping(first, "the region"); err == nil {
			entry["region_name"] = region["name"]
		}
	}

	// The openstack command accepts credentials beside auth, too.
	return cmp.Or(f.addSettings(p, entry), f.addSettings(p, auth))
}

// addSettings copies the known settings of a mapping to p. Values are taken as they are written, so
// that a password such as 0123 or no is not changed.
func (f cloudsFile) addSettings(p profile, nodes map[string]yaml.Node) error {
	values := map[string]string{}
	for _, key := range slices.Sorted(maps.Keys(nodes)) {
		node := nodes[key]
		value := resolve(&node)
		name := strings.ReplaceAll(key, "-", "_")

		switch {
		case !slices.Contains(settingNames, cmp.Or(aliases[name], name)):
			if odd := textfile.Confusable(key); odd != "" {
				return f.errorAt(value, "the name of a setting contains "+odd)
			}
		case value.Kind == yaml.ScalarNode && value.Style == 0 && strings.IndexAny(value.Value, "“”„‘’") == 0:
			return f.errorAt(value, name+" begins with a typographic quote: use straight quotes")
		case isNull(value) && value.Anchor == "":
		case !isText(value):
			return f.errorAt(value, name+" must be text: put it in quotes")
		default:
			values[name] = value.Value
		}
	}

	maps.Copy(p, newProfile(func(name string) string { return values[name] }))
	return nil
}

// mapping returns the entries of a node, which may be absent or empty.
func (f cloudsFile) mapping(node *yaml.Node, what string) (map[string]yaml.Node, error) {
	entries := map[string]yaml.Node{}
	if node = resolve(node); isNull(node) {
		return entries, nil
	}
	if node.Kind != yaml.MappingNode {
		return nil, f.errorAt(node, what+` must consist of lines such as "name: value"`)
	}
	if err := node.Decode(&entries); err != nil {
		return nil, f.yamlError(err)
	}
	return entries, nil
}

func resolve(node *yaml.Node) *yaml.Node {
	if node.Kind == yaml.AliasNode {
		return node.Alias
	}
	return node
}

func isNull(node *yaml.Node) bool { return node.Kind == 0 || node.ShortTag() == "!!null" }

// isText reports whether a node is a scalar. Without quotes, a password such as &word or !word is
// an anchor or a tag without a value.
func isText(node *yaml.Node) bool {
	customTag := !strings.HasPrefix(node.ShortTag(), "!!")
	return node.Kind == yaml.ScalarNode && !customTag && !isNull(node)
}

func (f cloudsFile) errorAt(node *yaml.Node, problem string) error {
	return &textfile.Error{Path: f.path, Line: node.Line, Column: node.Column, Problem: problem}
}

// Parts of the messages of the YAML library.
var (
	yamlLine = regexp.MustCompile(`line (\d+): `)
	// The parser's messages are safe to show, because they quote single characters at most. The
	// library's other messages quote text from the file.
	yamlSyntax = regexp.MustCompile(`^yaml: (?:line \d+: )?((?:[\w <>-]|'.')+)$`)
)

// yamlError describes an error of the YAML library without any text from the file.
func (f cloudsFile) yamlError(err error) error {
	message := err.Error()
	e := &textfile.Error{Path: f.path, Problem: "invalid YAML"}
	line := 0
	if match := yamlLine.FindStringSubmatch(message); match != nil {
		line, _ = strconv.Atoi(match[1])
		e.Path += ": line " + match[1] // the column is unknown
	}

	switch match := yamlSyntax.FindStringSubmatch(message); {
	case strings.Contains(message, "already defined"):
		e.Problem = "a name is repeated"
	case strings.Contains(message, "unknown anchor"):
		e.Problem, e.Hint = "a value begins with * but refers to no anchor", "put it in quotes"
	case match != nil:
		e.Problem, e.Hint = match[1], f.syntaxHint(line)
	}
	return e
}

// syntaxHint names the likely cause of a syntax error. The library may report the error one line too
// late.
func (f cloudsFile) syntaxHint(line int) string {
	for n := max(line-1, 1); n <= min(line+1, len(f.lines)); n++ {
		if odd := textfile.Confusable(f.lines[n-1]); odd != "" {
			return fmt.Sprintf("line %d contains %s", n, odd)
		}
	}
	if strings.HasPrefix(f.lines[0], "```") {
		return "remove the Markdown fence (```)"
	}
	return "indent with spaces, and put values with special characters in quotes"
}
