package journal

import (
	"bytes"
	"errors"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/kith-go/kith/kv"
)

// goldenKeys are those of the journal in testdata/format-1.txt.
var goldenKeys = keysOf("shop/carts", 16, 3)

// entriesOf reads lines of a key, a space and a value, in which | stands for a line break.
func entriesOf(text string) (entries []kv.Entry) {
	for line := range strings.Lines(text) {
		key, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
		entries = append(entries, kv.Entry{Key: key, Value: []byte(strings.ReplaceAll(value, "|", "\n")), Revision: 1})
	}
	return entries
}

func golden(t testing.TB) string        { return readGolden(t, "format-1.txt") }
func goldenPatches(t testing.TB) string { return readGolden(t, "patches.txt") }

func readGolden(t testing.TB, name string) string {
	data, err := os.ReadFile("testdata/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

type (
	cart  = map[string]int
	order struct {
		Item string
		N    int
	}
)

// load returns the state in the keys of the golden journal.
func load(text string) (*cart, *log, error) {
	c, err := goldenKeys.parse(entriesOf(text))
	if err != nil {
		return nil, nil, err
	}

	apply := Apply[cart, order](func(c *cart, o order) Result { (*c)[o.Item] += o.N; return Result{} })
	l, err := apply.load(goldenKeys, c, new(Hangs))
	return l.state, &log{contents: c}, err
}

// TestFormatStaysReadable: the file is stored data, and never changes.
func TestFormatStaysReadable(t *testing.T) {
	state, l, err := load(golden(t))
	if err != nil {
		t.Fatal(err)
	}
	if got := *state; len(got) != 3 || got["apple"] != 5 || got["pear"] != 1 || got["plum"] != 4 || !l.garbage {
		t.Errorf("the state is %v, garbage: %t", got, l.garbage)
	}
}

// TestPatchesStayReadable: the file is stored data, and never changes.
func TestPatchesStayReadable(t *testing.T) {
	if state, _, err := load(goldenPatches(t)); err != nil || !maps.Equal(*state, cart{"apple": 5, "plum": 4}) {
		t.Errorf("got %v, %v", state, err)
	}
}

func TestFormatIsWritten(t *testing.T) {
	e, err := encodeState(&cart{"apple": 3, "pear": 2}, false, nil)
	if err != nil {
		t.Fatal(err)
	}
	snapshot := e.text

	record := appendReceipts(makePatch(snapshot, []byte(`{"apple":5,"pear":2}`)), &receipt{label{900, 0xfe, "a b"}, []byte("5")})
	ops := slices.Concat(goldenKeys.planGeneration(6, snapshot, nil, Limits{ValueBytes: 12, TxnOps: 128})...)
	ops = append(ops, goldenKeys.setHead(head{patches: true}.with(7, snapshot)), Op{Key: goldenKeys.record(7, 0), Value: record})

	stored := entriesOf(goldenPatches(t))
	for _, op := range ops {
		same := func(e kv.Entry) bool { return e.Key == op.Key && bytes.Equal(e.Value, op.Value) }
		if op.Kind == OpSet && !slices.ContainsFunc(stored, same) {
			t.Errorf("the golden file does not have %s %s", op.Key, op.Value)
		}
	}
}

func TestDamageIsReported(t *testing.T) {
	without := func(part string) string {
		lines := slices.Collect(strings.Lines(golden(t)))
		return strings.Join(slices.DeleteFunc(lines, func(l string) bool { return strings.Contains(l, part) }), "")
	}
	with := func(old, new string) string { return strings.Replace(golden(t), old, new, 1) }
	patched := func(old, new string) string { return strings.Replace(goldenPatches(t), old, new, 1) }

	for _, c := range []struct{ keys, want string }{
		{without("/head"), `/head": it is missing`},
		{without("7/events/0000000000"), `7/events/0000000000": it is missing`},
		{without("7/snapshot/0000000000"), `7/snapshot/0000000000": it is missing`},
		{without("7/snapshot/0000000001"), "the snapshot has 12 bytes"},
		{with(`"apple":3`, `"apple":4`), "checksum"},
		{with("format=1", "format=3 more=1"), "a later release of kith has written format 3"},
		{with("format=1", "hello"), "is not the head of a journal"},
		{with("0000000008/", "0000000009/"), "it is not part of a journal"},
		{with(`"N":4`, `"N":"four"`), `events/0000000000": event on line 2: json: cannot unmarshal string`},
		{with(`"N":4`, `"N":4,"Gift":true`), `unknown field "Gift"`},
		{with(`"N":4}`, `"N":4}{}`), "after top-level value"},
		{patched("1:5", "1:6"), `events/0000000000": its patch is damaged`},
		{patched("0,9,1", "0,99,1"), `events/0000000000": its patch is damaged`},
		{patched("#900", "#x"), `events/0000000000": its patch is damaged`},
		{patched("0000000001 =", `0000000001 {"N":1}|=`), `events/0000000001": its patch is damaged`},
	} {
		if _, _, err := load(c.keys); !errors.Is(err, ErrUnreadable) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("got %v, want %s", err, c.want)
		}
	}
}

func FuzzLoad(f *testing.F) {
	f.Add(golden(f))
	f.Add(goldenPatches(f))
	f.Add(goldenKeys.head() + " " + string(head{}.encode()))

	f.Fuzz(func(t *testing.T, text string) {
		_, l, err := load(text)
		if err != nil && !errors.Is(err, ErrUnreadable) {
			t.Fatal(err)
		}
		if err == nil && l.head != l.head.with(l.head.generation, l.snapshot) {
			t.Errorf("the head %+v is not that of %q", l.head, l.snapshot)
		}
	})
}

func FuzzDecodeHead(f *testing.F) {
	f.Add(headOf(7, []byte("{}")).encode())

	f.Fuzz(func(t *testing.T, value []byte) {
		if h, err := decodeHead(value); err == nil && !bytes.Equal(h.encode(), value) {
			t.Errorf("%q is read as %+v", value, h)
		}
	})
}

func TestPlanSnapshot(t *testing.T) {
	for _, c := range []struct {
		bytes  int
		limits Limits
		chunks []int // of each transaction
	}{
		{2, Limits{1 << 20, 128}, []int{1}},
		{maxTxn, Limits{16 << 20, 4096}, []int{16}},
		{maxTxn + 1, Limits{1 << 20, 128}, []int{1, 16}},
		{5 << 10, Limits{1 << 10, 5}, []int{1, 2, 2}},
		{2 << 10, Limits{1 << 10, 4}, []int{1, 1}},
	} {
		snapshot := bytes.Repeat([]byte("0123456"), c.bytes)[:c.bytes]

		var joined []byte
		var chunks []int
		for _, ops := range goldenKeys.planGeneration(0, snapshot, nil, c.limits) {
			if len(ops)+1 > c.limits.TxnOps {
				t.Errorf("%+v: %d operations and the head", c, len(ops))
			}

			sets := slices.DeleteFunc(ops, func(op Op) bool { return op.Kind != OpSet })
			for _, op := range sets {
				joined = append(joined, op.Value...)
			}
			chunks = append(chunks, len(sets))
		}

		if !slices.Equal(chunks, c.chunks) || !bytes.Equal(joined, snapshot) {
			t.Errorf("%+v: chunks %v with %d bytes", c, chunks, len(joined))
		}
	}
}

func TestSnapshotIsDue(t *testing.T) {
	for _, c := range []struct {
		snapshot, records, recordBytes int
		due                            bool
	}{
		{0, 0, 0, false},
		{100, 63, 1000, false},
		{100, 64, 1000, true},
		{100, 1, 300 << 10, true},
		{1 << 20, 1000, 100 << 10, false},
		{1 << 20, 2000, 200 << 10, true},
	} {
		if isSnapshotDue(c.snapshot, c.records, c.recordBytes, minRecords) != c.due {
			t.Errorf("%+v: got the opposite", c)
		}
	}
}
