package provider

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/kith-go/kith/internal/base/textfile"
)

// maxConfigFile is the size limit of the configuration file, in bytes.
const maxConfigFile = 16 << 20

// readFile reads the configuration file.
func (c *Config) readFile(path string) error {
	c.viper.SetConfigFile(path)

	text, err := textfile.ReadFile(path, maxConfigFile)
	if errors.Is(err, fs.ErrNotExist) && c.viper.ReadInConfig() == nil {
		return nil // the program has given viper a file system of its own
	}
	if err != nil {
		return err
	}

	if isJSON(path, text) {
		// Viper ignores the case of all keys, so no part of the file is case-sensitive.
		if err := textfile.CheckJSON(text); err != nil {
			return textfile.WithPath(err, path)
		}
		if !bytes.HasPrefix(bytes.TrimSpace(text), []byte("{")) {
			return fmt.Errorf("%s: the configuration must be a JSON object", path)
		}
		c.viper.SetConfigType("json")
	}

	if err := c.viper.ReadConfig(bytes.NewReader(text)); err != nil {
		if filepath.Ext(path) == "" {
			return fmt.Errorf("%s is not a JSON object; for YAML or TOML, add that extension to its name: %w", path, err)
		}
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}

// isJSON reports whether a file is meant to be JSON. Other formats are left to viper.
func isJSON(path string, text []byte) bool {
	switch strings.ToLower(filepath.Ext(path)) {
	case ".json":
		return true
	case ".yaml", ".yml", ".toml":
		return false
	}
	return bytes.HasPrefix(bytes.TrimSpace(text), []byte("{"))
}
