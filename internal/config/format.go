package config

import (
	"fmt"

	"github.com/subak-io/subak/internal/base/yamlfile"
)

// FileFormat is the version of the configuration format. It increases only when an existing field
// changes meaning. New fields need no new version, because a node rejects the fields that it does not know.
type FileFormat int

// UnmarshalText accepts the formats that this version reads.
func (f *FileFormat) UnmarshalText(text []byte) error {
	if string(text) != "1" {
		return yamlfile.Wrong(fmt.Sprintf("is %q, but this version of subak reads format 1", text), "upgrade subak, or use a file that was written for this version")
	}
	*f = 1
	return nil
}
