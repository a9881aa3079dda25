package kubernetes

import (
	"archive/tar"
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"testing"
)

// imageName returns the name under which containerd imports the archive of "make dist".
func imageName(t *testing.T, archive string) string {
	var index struct {
		Manifests []struct{ Annotations map[string]string }
	}
	must(t, json.Unmarshal([]byte(run(t, "tar", "-xOf", archive, "index.json")), &index))
	return index.Manifests[0].Annotations["io.containerd.image.name"]
}

// writeImage writes an image with static programs in /usr/bin, as "docker save" would. It runs the
// first one, by default with argument.
func writeImage(t *testing.T, path, name, argument string, programs ...string) {
	files := make(map[string]string)
	for _, program := range programs {
		files["usr/bin/"+filepath.Base(program)] = readFile(t, program)
	}

	layer := tarOf(t, files)
	config := fmt.Sprintf(`{"os": "linux", "architecture": %q, "config": {"Env": ["PATH=/usr/bin"], "Entrypoint": [%q], "Cmd": [%q]}, `+
		`"rootfs": {"type": "layers", "diff_ids": ["sha256:%x"]}}`, runtime.GOARCH, filepath.Base(programs[0]), argument, sha256.Sum256(layer))

	must(t, os.WriteFile(path, tarOf(t, map[string]string{
		"layer.tar":     string(layer),
		"config.json":   config,
		"manifest.json": fmt.Sprintf(`[{"Config": "config.json", "RepoTags": [%q], "Layers": ["layer.tar"]}]`, name),
	}), 0o600))
}

func tarOf(t *testing.T, files map[string]string) []byte {
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for _, name := range slices.Sorted(maps.Keys(files)) {
		must(t, w.WriteHeader(&tar.Header{Name: name, Mode: 0o755, Size: int64(len(files[name]))}))
		_, err := w.Write([]byte(files[name]))
		must(t, err)
	}
	must(t, w.Close())
	return b.Bytes()
}
