package main

import (
	"strings"
	"testing"
	"testing/fstest"
)

func TestAffected(t *testing.T) {
	importing := func(dir string) *fstest.MapFile {
		return &fstest.MapFile{Data: []byte(`package p; import _ "` + rootModule + dir + `"`)}
	}
	s, err := readSource(fstest.MapFS{
		"node.go":                         importing("/kv"),
		"kv/store.go":                     {Data: []byte(`package kv; import _ "fmt"`)},
		"kv/store_test.go":                importing("/helper"),
		"helper/helper.go":                {Data: []byte(`package helper`)},
		"httpapi/api.go":                  importing(""),
		"side/side_test.go":               importing("/httpapi"),
		"tests/compat/testdata/a/main.go": importing("/helper"),
		"tests/docs/docs_test.go":         {Data: []byte(`package docs; var _ = exec.Command("go", "build")`)},
		"bin/broken.go":                   {Data: []byte(`not Go`)},
	})
	if err != nil {
		t.Fatal(err)
	}

	const all = ". helper httpapi kv side tests/compat tests/docs"
	for changed, want := range map[string]string{
		"":                                "",
		"kv/store.go":                     ". httpapi kv side tests/docs",
		"kv/store_test.go":                "kv",
		"kv/testdata/golden.txt":          "kv",
		"node_test.go kv/store_test.go":   ". kv",
		"helper/helper.go":                "helper kv tests/compat tests/docs",
		"httpapi/ui/page.js":              "httpapi side tests/docs",
		"tests/compat/testdata/a/main.go": "tests/compat",
		"Makefile":                        all,
		"side/go.mod":                     all,
		"testdata/0.13.0/backup":          all,
		"deleted/package.go":              all,
	} {
		if got := strings.Join(s.affected(strings.Fields(changed)), " "); got != want {
			t.Errorf("a change of %q affects %q, want %q", changed, got, want)
		}
	}
}
