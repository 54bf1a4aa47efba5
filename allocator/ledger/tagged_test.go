package ledger

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

// Nodes of different releases exchange these numbers.
func TestEveryTagKeepsItsNumber(t *testing.T) {
	numbers := map[Tag]Tag{
		TagTakeover: 1, TagSteering: 2, TagTenants: 3, TagWindows: 4, TagMembership: 5, TagCredits: 6, TagTraffic: 7, TagTrial: 8,
		TagTurns: 9, TagAdapt: 10, TagBackends: 11, TagBuckets: 12, tagSupport: 13, TagSource: 14, tagEscape: 15,
	}
	for tag := Tag(1); tag < tagsEnd; tag++ {
		if numbers[tag] != tag {
			t.Errorf("the table lists tag %d as %d", tag, numbers[tag])
		}
	}
}

// A tag that is defined elsewhere would collide with the next one in the list.
func TestNoOtherPackageDefinesATag(t *testing.T) {
	ownTag := regexp.MustCompile(`ledger\.Tag( *=|\()|\.(Attach|Tagged\.With|Tagged\.Part)\(\d`)
	err := filepath.WalkDir("../../internal", func(path string, _ fs.DirEntry, err error) error {
		if isTest, _ := filepath.Match("*_test.go", filepath.Base(path)); err != nil || isTest || filepath.Ext(path) != ".go" {
			return err
		}
		text, err := os.ReadFile(path)
		if found := ownTag.Find(text); found != nil {
			t.Errorf("%s has %q; list the tag in tagged.go instead", path, found)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestNoTagIsReadAsAnother(t *testing.T) {
	var all Tagged
	for tag := 255; tag > 0; tag-- {
		all = all.With(Tag(tag), []byte{byte(tag), 7})
	}
	for tag := 1; tag <= 255; tag++ {
		if got := all.Part(Tag(tag)); !bytes.Equal(got, []byte{byte(tag), 7}) {
			t.Errorf("tag %d has the part %v", tag, got)
		}
	}
}

// Earlier releases read the head, and skip as many bytes as it says unless they know its tag.
func TestAnEscapedFieldIsAFieldWithTag15ToEarlierReleases(t *testing.T) {
	got := Tagged(nil).With(17, []byte{0xaa}).With(TagTakeover, []byte{0xbb})
	if want := []byte{2*16 + 15, 17, 0xaa, 1*16 + 1, 0xbb}; !bytes.Equal(got, want) {
		t.Errorf("got %x, want %x", got, want)
	}
	for name, field := range map[string]Tagged{"a short tag": {2*16 + 15, byte(TagTakeover), 0xaa}, "no tag": {15}, "no bytes": {1*16 + 15, 17}} {
		if field.Part(TagTakeover) != nil || field.Part(17) != nil {
			t.Errorf("an escape with %s has a part", name)
		}
	}
}
