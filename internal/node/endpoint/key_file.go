package endpoint

import "os"

// KeyFile returns the file that the node takes its cluster key from when it starts. The file need
// not exist. It returns "" if the key is part of the configuration, or if there is no place for one.
func (e *Endpoint) KeyFile() string {
	if e.cfg.Key != "" {
		return ""
	}
	if file := os.Getenv("KITH_KEY_FILE"); file != "" {
		return file
	}
	if e.PeersPath == "" {
		return ""
	}
	return keyBeside(e.PeersPath)
}
