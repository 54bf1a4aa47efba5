package keylimit_test

import (
	"testing"

	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// movingBlock is a block that is copied to the key's current hash after a number of reads, and
// removed from its former hash after some more.
type movingBlock struct {
	current                    uint64
	reads, copiedAt, removedAt int
}

func (m *movingBlock) Stamps(hash uint64) (limits, reset int64) {
	switch m.reads++; {
	case hash == m.current && m.reads > m.copiedAt:
		return 2, 0
	case hash != m.current && m.reads <= m.removedAt:
		return 1, 0
	}
	return 0, 0
}

func (m *movingBlock) Find(hash uint64) (keylimit.Override, bool) {
	if stamp, _ := m.Stamps(hash); stamp == 0 {
		return keylimit.Override{}, false
	}
	return keylimit.Override{Allowed: &policy.Allowed{Blocked: true}}, true
}

func (*movingBlock) Move(*keylimit.Entry, keylimit.Key) {}

func TestABlockHoldsWhileItMovesToTheCurrentSecret(t *testing.T) {
	for removedAt := range 5 {
		for copiedAt := range removedAt + 1 {
			block := &movingBlock{copiedAt: copiedAt, removedAt: removedAt}
			env := keylimit.Environment{Secret: keylimit.Secret{1}, Overrides: block, Former: keylimit.NewFormer([]keylimit.FormerSecret{{}}, block)}
			e := keylimit.NewLimits([]policy.Limit{{Default: keylimittest.PerMinute(5)}}, env).Entries[0]
			key := e.Hash([]byte("thief"))
			block.current = key.ID
			if allowed, _ := e.AllowedFor(key, ""); !allowed.Blocked {
				t.Errorf("the key is not blocked if the block is copied after %d reads, and removed after %d", copiedAt, removedAt)
			}
		}
	}
}
