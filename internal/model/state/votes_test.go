package state

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"github.com/subak-io/subak/allocator/ledger"
)

func TestOnlyAStateWithVotesHasTheFormatThatOlderVersionsRefuse(t *testing.T) {
	d, err := Open(t.TempDir(), "edge", "ams")
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	for format, saved := range map[int]ledger.Stored{2: {}, 3: {Votes: &ledger.StoredVotes{Gone: []string{"fra"}}}} {
		if err := d.Save(saved); err != nil {
			t.Fatal(err)
		}
		raw, err := os.ReadFile(filepath.Join(d.path, fileName))
		if err != nil || !bytes.HasPrefix(raw, fmt.Appendf(nil, `{"format":%d,`, format)) {
			t.Errorf("the file is %q, %v; want format %d", raw, err, format)
		}
		var got ledger.Stored
		if _, err := d.Load(&got); err != nil || !reflect.DeepEqual(got, saved) {
			t.Errorf("format %d reads back as %+v, %v", format, got, err)
		}
	}
}
