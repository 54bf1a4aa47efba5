package recorded

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"
)

func TestOnlyTheLastRecordedFiguresOfEachTestMatch(t *testing.T) {
	file := filepath.Join(t.TempDir(), "figures.txt")
	err := errors.Join(write(file, "A", "whole: 1"), write(file, "A/b", "whole: 2"), write(file, "A", "whole: 3"))
	if err = errors.Join(err, compare(file, "A", "whole: 3"), compare(file, "A/b", "whole: 2")); err != nil {
		t.Fatal(err)
	}
	for _, test := range []string{"A", "Unrecorded"} {
		if err := compare(file, test, "whole: 1"); err == nil || !strings.Contains(err.Error(), "-update") {
			t.Errorf("%s: got %v, want to be told how to update", test, err)
		}
	}
}
