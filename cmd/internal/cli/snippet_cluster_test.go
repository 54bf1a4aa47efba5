package cli

import (
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

func TestAProxysGroupCanReadItsCertificateOrAWarningSaysSo(t *testing.T) {
	path, group := filepath.Join(t.TempDir(), "proxy.pem"), &user.Group{Name: "caddy", Gid: strconv.Itoa(os.Getgid())}
	// Root may give a file to any group, so a missing file makes the call fail.
	if got := shareWithGroup(path, group); len(got) != 1 || !strings.Contains(got[0], "if caddy starts as another user") {
		t.Errorf("got %q, want a warning", got)
	}
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	warnings := shareWithGroup(path, group)
	if info, err := os.Stat(path); err != nil || len(warnings) > 0 || info.Mode().Perm() != 0o640 {
		t.Errorf("got %v, %v and %q, want a file that the group can read", info, err, warnings)
	}
}
