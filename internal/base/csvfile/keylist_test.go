package csvfile

import (
	"slices"
	"strings"
	"testing"
	"unicode/utf8"
)

func TestKeyListsAreReadAsUsersSaveThem(t *testing.T) {
	for _, c := range []struct{ name, column, file, want string }{
		{"plain", "", "a\n\n b \na", "a b"},
		{"Notepad", "", "\ufeffa\r\nb\r\n", "a b"},
		{"UTF-16", "", "\xff\xfea\x00\r\x00\n\x00\xe9\x00", "a é"},
		{"big-endian UTF-16", "", "\xfe\xff\x00a\x00\n\x00b", "a b"},
		{"Export-Csv", "", "#TYPE Customer\n\"Customer ID\"\n\"a\"\n\"b\"\"c\"\n", `a b"c`},
		{"keys that look like headings", "", "a\nkey\nuser\n#1\n# comment\n", "a key user #1"},
		{"semicolons and a title", "", "sep=;\nMarch\nName;API Key\nA, Inc.;a\nB;\n#3;c\n", "a c"},
		{"tabs", "org", "Plan\tOrg\npro\ta\n", "a"},
		{"empty columns", "", "key,,\na,,\n", "a"},
		{"several parts", "", "key\na,/x\n\"b,/y\"\n", "a,/x b,/y"},
		{"unknown heading", "", "secret,plan\na,pro\n", "line 1: the line has several cells"},
		{"wrong column", "org", "secret\n", "line 1: no column"},
		{"two candidates", "", "key,api_key\nsecret,b\n", "line 1: several columns"},
		{"shifted cells", "", "name,key\nA, Inc.,secret\n", "line 2: the row has 3 cells"},
		{"rounded", "", "a\n1.23457E+15\n", "line 2: a spreadsheet has rounded"},
		{"Latin-1", "", "secret\xe9\n", "line 1: the key is not UTF-8"},
		{"workbook", "", "PK\x03\x04", "line 1: the key contains a tab, a line break or another control"},
		{"UTF-16 that is cut off", "", "\xff\xfea\x00b", "line 1: the key is not UTF-8"},
		{"empty", "", "key\n", "the file has no keys"},
		{"too many", "", "a\nb\nc\nd\ne\n", "the file has more than 4 keys"},
		{"too large", "", strings.Repeat("a\n", 513), "the file is larger than 1 KiB"},
	} {
		keys, err := KeyList{Column: c.column, MaxKeys: 4, MaxBytes: 1 << 10}.Read(strings.NewReader(c.file))
		if err == nil && strings.Join(keys, " ") != c.want || err != nil && (!strings.HasPrefix(err.Error(), c.want) || strings.Contains(err.Error(), "secret")) {
			t.Errorf("%s: got %q, %v; want %s", c.name, keys, err, c.want)
		}
	}
}

func FuzzKeyList(f *testing.F) {
	f.Add("name;key\n\"a\";b\n")
	f.Add("\xff\xfea\x00")
	f.Fuzz(func(t *testing.T, file string) {
		keys, _ := KeyList{MaxKeys: 4, MaxBytes: 1 << 10}.Read(strings.NewReader(file))
		if len(keys) > 4 || slices.ContainsFunc(keys, func(k string) bool { return k == "" || !utf8.ValidString(k) || strings.Contains(k, "\n") }) {
			t.Errorf("got %q", keys)
		}
	})
}
