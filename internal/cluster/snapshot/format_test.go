package snapshot

import (
	"bytes"
	"errors"
	"flag"
	"io"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"time"
)

var update = flag.Bool("update", false, "rewrite the sample file")

const samplePath = "testdata/version1.snapshot"

func sample() (Header, []Chunk, Trailer) {
	taken := time.Date(2026, 12, 1, 3, 0, 0, 0, time.UTC)
	return Header{Cluster: "shop", Taken: taken, Node: "a", Release: "v0.4.0", Since: taken.AddDate(0, -2, 0)},
		[]Chunk{{"first", 1, []byte("one")}, {"second", 2, []byte("two\x00\xff")}, {"second", 3, []byte("three")}},
		Trailer{
			Nodes: []string{"a"}, Absent: []Absence{{"b", "it does not answer"}}, Lacks: []Lack{{"second", "b does not answer"}},
			Until: map[string]time.Time{"second": taken.AddDate(0, 1, 0)},
		}
}

func encode(t testing.TB, h Header, chunks []Chunk, trailer Trailer) []byte {
	t.Helper()
	var file bytes.Buffer
	w, err := NewWriter(&file, h)
	for _, c := range chunks {
		before := file.Len()
		err = errors.Join(err, w.Add(c))
		if file.Len()-before != c.Size() {
			t.Fatalf("a chunk took %d bytes, but its size is %d", file.Len()-before, c.Size())
		}
	}
	if err = errors.Join(err, w.Close(trailer)); err != nil {
		t.Fatal(err)
	}
	return file.Bytes()
}

func decodeFile(file []byte) (info Info, chunks []Chunk, err error) {
	r, err := NewReader(bytes.NewReader(file))
	if err != nil {
		return info, nil, err
	}
	info, err = r.Drain(func(c Chunk) error { chunks = append(chunks, c); return nil })
	return info, chunks, err
}

func sampleFile(t testing.TB) []byte {
	h, chunks, trailer := sample()
	return encode(t, h, chunks, trailer)
}

func TestVersion1IsWrittenAndReadAsInTheSample(t *testing.T) {
	if *update {
		if err := os.WriteFile(samplePath, sampleFile(t), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	file, err := os.ReadFile(samplePath)
	if err != nil || !bytes.Equal(file, sampleFile(t)) {
		t.Errorf("the writer's output differs from %s (%v)", samplePath, err)
	}
	h, chunks, trailer := sample()
	want := Info{h, trailer, []Total{{"first", 1, 3}, {"second", 5, 10}}, int64(len(file)), Checksum(file[len(file)-32:])}
	if got, gotChunks, err := decodeFile(file); err != nil || !reflect.DeepEqual(got, want) || !reflect.DeepEqual(gotChunks, chunks) {
		t.Errorf("got %+v, %v, %v\nwant %+v, %v", got, gotChunks, err, want, chunks)
	}
}

func TestEveryTruncationAndEveryFlippedBitIsRefusedWithItsCause(t *testing.T) {
	file := sampleFile(t)
	firstLine := bytes.IndexByte(file, '\n')
	for i := range file {
		if _, _, err := decodeFile(file[:i]); i > 0 && !errors.Is(err, ErrTruncated) {
			t.Errorf("cut at %d: %v", i, err)
		}
		for bit := range 8 {
			damaged := slices.Clone(file)
			damaged[i] ^= 1 << bit
			if _, _, err := decodeFile(damaged); err == nil || i > firstLine && !errors.Is(err, ErrDamaged) {
				t.Errorf("bit %d of byte %d: %v", bit, i, err)
			}
		}
	}
}

func TestOtherFilesAreRefusedWithTheirCause(t *testing.T) {
	file := string(sampleFile(t))
	_, chunks, _ := sample()
	first := strings.Index(file, "\x05first") - recordHeadBytes
	for name, c := range map[string]struct {
		file string
		want error
	}{
		"empty":               {"", ErrEmpty},
		"a configuration":     {"cluster: {name: shop}\n", ErrNotSnapshot},
		"a node's counts":     {"subak key counts 1\n", ErrNotSnapshot},
		"compressed":          {"\x1f\x8b\x08\x00", ErrNotSnapshot},
		"a later version":     {"subak snapshot 12\nanything", ErrLaterVersion},
		"two files in one":    {file + file, ErrDamaged},
		"without one record":  {file[:first] + file[first+chunks[0].Size():], ErrDamaged},
		"with a record twice": {file[:first+chunks[0].Size()] + file[first:], ErrDamaged},
	} {
		if _, err := Inspect(strings.NewReader(c.file)); !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
	}
}

func TestAFailedReadIsNotBlamedOnTheFile(t *testing.T) {
	file := sampleFile(t)
	for _, size := range []int{0, 100, len(file)} {
		_, err := Inspect(io.MultiReader(bytes.NewReader(file[:size]), iotest.ErrReader(os.ErrDeadlineExceeded)))
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("after %d bytes: %v", size, err)
		}
	}
}

func TestTheWriterTakesOnlyChunksThatCanBeRead(t *testing.T) {
	largest := Chunk{Kind: strings.Repeat("k", maxKindName), Data: make([]byte, MaxChunk)}
	if _, _, err := decodeFile(encode(t, Header{}, []Chunk{largest}, Trailer{})); err != nil {
		t.Error(err)
	}
	w, _ := NewWriter(io.Discard, Header{})
	for _, c := range []Chunk{{}, {Kind: largest.Kind + "k"}, {Kind: "k", Data: make([]byte, MaxChunk+1)}} {
		if w.Add(c) == nil {
			t.Errorf("a name of %d bytes with %d bytes of data was accepted", len(c.Kind), len(c.Data))
		}
	}
}

// The fuzzer cannot guess checksums, so its bytes are also tried as the payload of a valid record.
func FuzzReader(f *testing.F) {
	f.Add(sampleFile(f), byte(chunkRecord))
	f.Add([]byte("\x01k\x01\x00\x00\x00data"), byte(chunkRecord))
	f.Add([]byte(`{"nodes":["a"],"until":{"k":"2026-01-01T00:00:00Z"}}`), byte(trailerRecord))
	f.Fuzz(func(t *testing.T, data []byte, recordType byte) {
		var framed bytes.Buffer
		w, _ := NewWriter(&framed, Header{})
		w.writeRecord(recordType, nil, data)
		if recordType != trailerRecord {
			w.Close(Trailer{})
		}
		for _, file := range [][]byte{data, framed.Bytes()} {
			info, chunks, err := decodeFile(file)
			if err != nil {
				if !slices.ContainsFunc([]error{ErrEmpty, ErrNotSnapshot, ErrLaterVersion, ErrTruncated, ErrDamaged}, func(cause error) bool { return errors.Is(err, cause) }) {
					t.Fatalf("an error without a known cause: %v", err)
				}
				continue
			}
			if _, again, err := decodeFile(encode(t, Header{}, chunks, Trailer{})); err != nil || !reflect.DeepEqual(again, chunks) || info.Bytes != int64(len(file)) {
				t.Fatalf("read %v from %d of %d bytes; written and read again: %v, %v", chunks, info.Bytes, len(file), again, err)
			}
		}
	})
}
