package cause

import "testing"

func TestEveryCauseHasItsOwnNameAndWordsAndAReason(t *testing.T) {
	seen := map[string]bool{"": true}
	for c := range Cause(Count) {
		for _, text := range []string{c.String(), c.Words()} {
			if seen[text] {
				t.Errorf("cause %d has the text %q, which is empty or another cause's", c, text)
			}
			seen[text] = true
		}
		if c.Reason() > uint8(Sibling) {
			t.Errorf("cause %d has no reason", c)
		}
	}
}
