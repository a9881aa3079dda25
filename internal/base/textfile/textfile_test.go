package textfile_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/kith-go/kith/internal/base/textfile"
	"github.com/kith-go/kith/internal/base/textfile/savedforms"
)

func TestDecodeSavedForms(t *testing.T) {
	const want = "a = é\n\nb = 東京 😀"
	for _, form := range savedforms.All(want + "\n") {
		text, err := textfile.Decode(form.Data)
		if got := textfile.Trim(string(text)); err != nil || got != want {
			t.Errorf("%s: got %q, %v", form.Name, got, err)
		}
	}
}

// The export of a journal can have 1 GiB.
func TestDecodeDoesNotCopyPlainText(t *testing.T) {
	data := []byte("plain\n")
	if text, err := textfile.Decode(data); err != nil || &text[0] != &data[0] {
		t.Errorf("got a copy, %v", err)
	}
}

func TestDecode(t *testing.T) {
	for _, c := range []struct{ name, data, want, err string }{
		{name: "empty"},
		{name: "only a mark", data: "\xff\xfe"},
		{name: "two marks", data: "\ufeff\ufeffa", want: "a"},
		{name: "mixed line ends", data: "a\r\nb\rc\nd\r\r\ne\r\rf", want: "a\nb\nc\nd\ne\n\nf"},
		{name: "DOS end of file", data: "a\r\n\x1a", want: "a\n"},
		{name: "Latin-1", data: "a\r\ncaf\xe9", want: "a\ncaf\xe9", err: "line 2, column 4: the text is not UTF-8"},
		{name: "replacement character", data: "\ufffd", want: "\ufffd"},
		{name: "UTF-16 cut off", data: "\xff\xfea\x00\n\x00b", err: "line 2, column 1: the text is not UTF-8"},
		{name: "lone surrogate", data: "\xff\xfe\x00\xd8a\x00", err: "line 1, column 1: the text is not UTF-8"},
		{name: "UTF-16 appended to UTF-8", data: "ab\nc\x00d\x00", err: "line 2, column 2: the text is not UTF-8"},
		{name: "UTF-16 without a mark", data: "a\x00b\x00", err: "save the file as UTF-8"},
		{name: "UTF-32", data: "\xff\xfe\x00\x00a\x00\x00\x00", err: "save the file as UTF-8"},
		{name: "gzip", data: "\x1f\x8b\x08\x00", err: "plain text"},
	} {
		t.Run(c.name, func(t *testing.T) {
			text, err := textfile.Decode([]byte(c.data))
			if string(text) != c.want {
				t.Errorf("got %q, want %q", text, c.want)
			}
			checkError(t, err, c.err)
		})
	}
}

// checkError checks that err contains want, or is nil if want is empty.
func checkError(t *testing.T, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
		t.Errorf("got error %v, want %q", err, want)
	}
}

func TestReadStopsAtLimit(t *testing.T) {
	if text, err := textfile.Read(strings.NewReader("abcd"), 4); err != nil || string(text) != "abcd" {
		t.Errorf("at the limit: got %q, %v", text, err)
	}

	r := strings.NewReader("abcdefgh")
	if _, err := textfile.Read(r, 4); !errors.Is(err, textfile.ErrTooLarge) || r.Len() != 3 {
		t.Errorf("above the limit: got %v with %d bytes unread", err, r.Len())
	}
}

func TestReadFileErrors(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	if _, err := textfile.ReadFile(path, 10); !os.IsNotExist(err) {
		t.Errorf("missing file: got %v", err)
	}

	if err := os.WriteFile(path, make([]byte, 1025), 0o600); err != nil {
		t.Fatal(err)
	}
	_, err := textfile.ReadFile(path, 1024)
	checkError(t, err, path+": larger than the limit of 1 KiB")

	_, err = textfile.ReadFile(filepath.Dir(path), 1024)
	checkError(t, err, filepath.Dir(path))
}

func TestLines(t *testing.T) {
	got := maps.Collect(textfile.Lines([]byte("\n a b\u00a0\n\t\n\ufeffc\u200b")))
	if want := map[int]string{2: "a b", 4: "c"}; !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestConfusable(t *testing.T) {
	for s, want := range map[string]string{
		"plain\té 東京": "",
		"say “a”":     "a typographic quote (U+201C)",
		"1–5":         "a typographic dash (U+2013)",
		"a\u00a0b":    "a no-break space (U+00A0)",
		"a\u200bb":    "an invisible character (U+200B)",
		"a：b":         "a full-width character (U+FF1A)",
	} {
		if got := textfile.Confusable(s); got != want {
			t.Errorf("%q: got %q, want %q", s, got, want)
		}
	}
}

func TestCheckJSON(t *testing.T) {
	for _, c := range []struct{ name, text, err string }{
		{"same name in other objects", `{"a": {"a": 1}, "b": [{"a": 1}, {"a": 2}]}`, ""},
		{"syntax in strings", `{"a": "\"a\": {", "b": "\\", "c": "“a”"}`, ""},
		{"repeated", "{\"a\": 1,\n \"a\": 2}", `line 2, column 2: field "a" is repeated: the first is in line 1`},
		{"repeated after an object", `{"a": {"b": 1}, "a": 2}`, `"a" is repeated`},
		{"repeated in an array", `[{"a": 1}, {"b": 1, "b": 2}]`, `"b" is repeated`},
		{"other case", `{"if": 1, "IF": 2}`, `"if" is repeated as "IF"`},
		{"escaped", `{"a": 1, "\u0061": 2}`, `"a" is repeated`},
		{"Kelvin sign", `{"key": 1, "\u212aey": 2}`, `"key" is repeated as`},
		{"other case in a map", `{"Labels": [{"a": {"b": 1, "B": 2}, "A": 2}]}`, ""},
		{"repeated in a map", `{"labels": {"a": 1, "a": 2}}`, `"a" is repeated`},
		{"other case after a map", `{"labels": {}, "b": {"a": 1, "A": 2}}`, `"a" is repeated as "A"`},
		{"empty", " \n", "the text is empty"},
		{"cut off", `{"a": [1`, "ends in the middle"},
		{"cut off in a literal", `{"a": tr`, "ends in the middle"},
		{"typographic quote", "{\n“a”: 1}", "line 2, column 1: not JSON: a typographic quote (U+201C)"},
		{"typographic closing quote", `{"a”: "b"}`, "typographic quote (U+201D)"},
		{"no-break space", "{\"a\":\u00a01}", "no-break space"},
		{"single quotes", `{'a': 1}`, "double quotes"},
		{"comment", "// a\n{}", "no comments"},
		{"trailing comma", `{"a": 1,}`, "remove the last comma"},
		{"two values", `{} {}`, "only one JSON value"},
		{"web page", `<html>`, "HTML"},
	} {
		t.Run(c.name, func(t *testing.T) {
			checkError(t, textfile.CheckJSON([]byte(c.text), "labels"), c.err)
		})
	}
}

// TestPositionOfSyntaxError marks each offending character with a | before it.
func TestPositionOfSyntaxError(t *testing.T) {
	for _, marked := range []string{
		`|x`, `|é`, `[|😀]`, `{} |“`, `{}  |{}`, `1|x`, `[1 |2]`, `[1,   |]`, `{"a": 1,   |}`, `[|,1]`,
		`{"a"  |1}`, `{"a":  |}`, `{|1: 2}`, `[1|}`, `[tr|üe]`, `[0|1]`, `[1.|e3]`, `[-|]`, "[\"a|\tb\"]",
		`["C:\|Users"]`, `["C:\u|sers"]`, `["\u12|x4"]`, `"\u|"`, `["\|é"]`, `["\ud800\u|zzzz"]`,
		`["\u12|`, `[1.|`, `{"a"|`, strings.Repeat("[", 10_000) + "|[]",
	} {
		before, after, _ := strings.Cut(marked, "|")
		err := textfile.CheckJSONSyntax([]byte(before + after))
		if e, ok := errors.AsType[*textfile.Error](err); !ok || e.Column != len(before)+1 {
			t.Errorf("%.20s: %v; want column %d", marked, err, len(before)+1)
		}
	}
}

func FuzzDecode(f *testing.F) {
	for _, form := range savedforms.All("{\"a\": [1, {\"b\": \"é\\\"\"}],\n\"A\": 2}\n") {
		f.Add(form.Data)
	}

	f.Fuzz(func(t *testing.T, data []byte) {
		original := bytes.Clone(data)
		text, err := textfile.Decode(data)
		if err != nil {
			return
		}
		if !utf8.Valid(text) || bytes.ContainsAny(text, "\r\x00") || bytes.HasPrefix(text, []byte("\ufeff")) {
			t.Fatalf("not normalized: %q", text)
		}

		err = textfile.CheckJSON(text)
		if wellFormed := err == nil || errors.Is(err, textfile.ErrRepeated); wellFormed != json.Valid(text) {
			t.Fatalf("CheckJSON disagrees with encoding/json about %q: %v", text, err)
		}
		if !bytes.Equal(data, original) {
			t.Fatal("the input was modified")
		}
	})
}
