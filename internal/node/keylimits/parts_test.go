package keylimits

import (
	"errors"
	"os"
	"testing"

	"github.com/subak-io/subak/internal/keylimit/replication"
)

func TestARecordOfPartsIsUsedOnlyByItsWriter(t *testing.T) {
	record := replication.PartRecord{HasPart: true, Stopped: []string{"c"}}
	restoreFromBackup := func(d *disk) error {
		data, err := os.ReadFile(d.path(partsFile))
		return errors.Join(err, os.WriteFile(d.path("copy"), data, 0o600), os.Rename(d.path("copy"), d.path(partsFile)))
	}
	for name, c := range map[string]struct {
		change        func(*disk) error
		lineage       uint64
		used, damaged bool
	}{
		"unchanged":        {lineage: 1, used: true},
		"another lineage":  {lineage: 2},
		"a copy":           {lineage: 1, change: restoreFromBackup},
		"a truncated file": {lineage: 1, change: func(d *disk) error { return os.Truncate(d.path(partsFile), 30) }, damaged: true},
		"an empty record after it": {lineage: 1, change: func(d *disk) error {
			_, err := d.saveParts(replication.PartRecord{}, 1)
			return err
		}},
	} {
		t.Run(name, func(t *testing.T) {
			d := &disk{deps: Deps{Cluster: "shop", Name: "a", DataDir: t.TempDir()}}
			_, err := d.saveParts(record, 1)
			if c.change != nil {
				err = errors.Join(err, c.change(d))
			}
			if err != nil {
				t.Fatal(err)
			}
			got, err := d.loadParts(c.lineage)
			if got.Equal(record) != c.used || got.HasPart != c.used || (err != nil) != c.damaged {
				t.Errorf("it loads %+v, with the error %v", got, err)
			}
		})
	}
}
