package testcode

import (
	"maps"
	"os"
	"path/filepath"
	"testing"
)

const sample = `package sample

var table = []func(){func() { Costly() }}

func helper()         { deeper() }
func deeper()         { helper(); long.Costly() }
func (fake) method()  { Costly() }
func loop()           { loop() }
func TestMain()       { Setup() }
func TestDirect()     { long.Costly() }
func TestHelper()     { helper() }
func TestMethod()     { fake{}.method() }
func TestTable()      { run(table) }
func TestCheap()      { loop() } // not Costly
`

func TestUses(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "sample_test.go"), []byte(sample), 0o600); err != nil {
		t.Fatal(err)
	}

	for name, cheap := range map[string]bool{"Costly": false, "Setup": true} {
		want := map[string]bool{"TestDirect": true, "TestHelper": true, "TestMethod": true, "TestTable": true, "TestCheap": cheap}
		if got, err := Uses(dir, name); err != nil || !maps.Equal(got, want) {
			t.Errorf("%s: got %v, %v; want %v", name, got, err, want)
		}
	}
}
