package endpoint

import "os"

// KeyFile returns the file that the node takes its cluster key from when it starts. The file need
// not exist. It returns "" if the key is part of the configuration, or if there is no place for one.
func (e *Endpoint) KeyFile() string {
	if e.cfg.Key != "" {
		return e.cfg.keyFile
	}
	return keyFile(e.PeersPath)
}

// keyFile returns the file that has the key if none is configured, "" if there is none.
func keyFile(peersPath string) string {
	if file := os.Getenv("KITH_KEY_FILE"); file != "" {
		return file
	}
	if peersPath == "" {
		return ""
	}
	return keyBeside(peersPath)
}
