package keylimits

import (
	"slices"

	"github.com/subak-io/subak/internal/keylimit/keyfile"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/model/api"
)

// SetFiles replaces the contents of the limits' keys_file settings. If several lists fit a limit, the
// first one applies.
func (k *Keys) SetFiles(files []*keyfile.List) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.files = files
	if len(k.setting.Limits) > 0 {
		k.publishLocked()
	}
}

func (k *Keys) fileOfLocked(l *policy.Limit) *keyfile.List {
	if i := slices.IndexFunc(k.files, func(f *keyfile.List) bool { return f.Fits(l) }); i >= 0 {
		return k.files[i]
	}
	return nil
}

// countedLocked returns both versions of the limits, and further limits that stand for the amounts in
// their files. The result shows which periods are counted.
func (k *Keys) countedLocked() []policy.Limit {
	all := slices.Concat(k.setting.Limits, k.setting.Outgoing)
	for i := range len(all) {
		for _, allowed := range k.fileOfLocked(&all[i]).Samples() {
			all = append(all, policy.Limit{Default: allowed})
		}
	}
	return all
}

func (k *Keys) fileStatusLocked(l *policy.Limit) *api.KeysFile {
	if f := k.fileOfLocked(l); f != nil {
		return &api.KeysFile{Keys: f.Len(), Skipped: f.Skipped}
	}
	return nil
}
