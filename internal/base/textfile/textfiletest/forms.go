// Package textfiletest saves a text in the ways that editors and spreadsheets do, for
// the tests of every kind of file.
package textfiletest

import (
	"encoding/binary"
	"regexp"
	"strings"
	"unicode/utf16"
)

// Saved returns text as different editors save it, by the name of the form.
func Saved(text string) map[string]string {
	ends := func(end string) string { return strings.ReplaceAll(text, "\n", end) }
	return map[string]string{
		"as it is":         text,
		"byte order mark":  "\ufeff" + text,
		"Notepad":          "\ufeff" + ends("\r\n"),
		"old Mac":          ends("\r"),
		"mixed line ends":  strings.Replace(text, "\n", "\r\n", 1),
		"no last line end": strings.TrimSuffix(text, "\n"),
		"empty lines":      "\n" + text + "  \n\n",
		"joined by copy":   "\ufeff\r\n\ufeff" + ends("\r\n") + "\x1a",
		"PowerShell":       UTF16(strings.ToValidUTF8(ends("\r\n"), "?")),
	}
}

// Each applies [Saved] to every text in forms, and returns all combinations.
func Each(forms map[string]string) map[string]string {
	all := map[string]string{}
	for form, text := range forms {
		for way, saved := range Saved(text) {
			all[form+", "+way] = saved
		}
	}
	return all
}

// Tables returns a plain CSV text as different spreadsheets export it.
func Tables(text string) map[string]string {
	with := func(pairs ...string) string { return strings.NewReplacer(pairs...).Replace(text) }
	header, _, _ := strings.Cut(text, "\n")
	return map[string]string{
		"commas":               text,
		"semicolons":           with(",", ";"),
		"decimal commas":       with(",", ";", ".", ","),
		"tabs":                 with(",", "\t"),
		"bars":                 with(",", "|"),
		"spaces":               with(",", " , "),
		"quoted decimal comma": strings.ReplaceAll(regexp.MustCompile(`[^,\n]+`).ReplaceAllString(text, `"$0"`), ".", ","),
		"sep line":             "sep=;\n" + with(",", ";"),
		"title":                "\"M\xe4rz, 19 racks;,,\ntime,12:00\n,,,\n" + text,
		"empty rows":           with("\n", "\n,,,\n"),
		"empty last columns":   with("\n", ",,\n"),
		"comments":             with("\n", "\n# it's \"fine\n"),
		"totals":               text + "Total,,,99\n",
		"header again":         text + header + "\n",
	}
}

// UTF16 encodes text as Windows PowerShell's > redirection does.
func UTF16(text string) string {
	var out []byte
	for _, unit := range utf16.Encode([]rune("\ufeff" + text)) {
		out = binary.LittleEndian.AppendUint16(out, unit)
	}
	return string(out)
}

// YAMLs returns a plain YAML text as people paste it and templates write it.
func YAMLs(text string) map[string]string {
	with := func(pattern, by string) string { return regexp.MustCompile("(?m)"+pattern).ReplaceAllString(text, by) }
	return map[string]string{
		"plain":                text,
		"document marker":      "# from a template\n---\n" + text,
		"empty last document":  text + "---\n# nothing\n",
		"directive":            "%YAML 1.2\n---\n" + text + "...\n",
		"indented":             with(`^.`, "  $0"),
		"no-break indentation": with(`^  `, "\u00a0\u00a0"),
		"no-break after keys":  with(`^(\w+): `, "$1:\u00a0"),
		"space before colons":  with(`^(\w+):`, "$1 :"),
		"trailing spaces":      with(`[}\]]$`, "$0 \u00a0"),
		"Latin-1 comment":      "# f\xfcr M\xe4rz\n" + text,
		"extension key":        "x-owner: {team: [edge]}\n" + text,
		"space before percent": with(`(\d)%`, "$1 %"),
	}
}
