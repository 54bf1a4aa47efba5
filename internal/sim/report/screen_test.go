package report

import (
	"bytes"
	"testing"
)

func TestWithoutATerminalNothingIsDrawn(t *testing.T) {
	var b bytes.Buffer
	s := NewScreen(&b, false)
	s.Draw([]string{"frame"})
	s.Say("%s", "line")
	s.End()
	if b.String() != "line\n" || s.Live() {
		t.Errorf("output %q", b.String())
	}
}
