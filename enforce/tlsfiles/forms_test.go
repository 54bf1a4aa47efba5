package tlsfiles_test

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/subak-io/subak/enforce/tlsfiles"
	"github.com/subak-io/subak/internal/base/textfile/textfiletest"
)

func TestPEMFilesAreReadHoweverTheyWereSaved(t *testing.T) {
	cert, key := newAuthority(t, "ca").issue(t, "door")
	open := func(text string) error {
		file := write(t, filepath.Join(t.TempDir(), "all.pem"), []byte(text))
		_, err := tlsfiles.Open(tlsfiles.Config{CertFile: file, KeyFile: file, ClientCAFile: file})
		return err
	}
	for name, text := range textfiletest.Saved(string(cert) + string(key)) {
		if err := open(text); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	if err := open(textfiletest.UTF16(string(cert) + string(key))[2:]); err == nil || !strings.Contains(err.Error(), "all.pem") {
		t.Errorf("UTF-16 without a byte order mark: got %v", err)
	}
}
