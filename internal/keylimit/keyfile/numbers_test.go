package keyfile_test

import (
	"strings"
	"testing"
)

func TestCapsLoadAsSpreadsheetsSaveThem(t *testing.T) {
	bucket := perHost()
	bucket.Burst = 3
	for cell, want := range map[string]string{
		"12,500.00": "12500/s", "12.500,00": "12500/s", "12 500": "12500/s", "12\u00a0500": "12500/s", "12\u202f500,0": "12500/s",
		"12'500": "12500/s", "12’500.00": "12500/s", "1.25E+04": "12500/s", "1,25E+04": "12500/s", "1E+04": "10000/s",
		"1,250,000": "1250000/s", "1.250.000": "1250000/s", "12,50,000": "1250000/s",
		"16.6666666666667": "50/3s", "16,6666666666667": "50/3s", "0.0166666666666667": "1/min", "1.15740740740741": "125/108s",
		"11.9999999999999": "12/s", "0,125": "1/8s",
		"12,500": "unlisted", "12.500": "unlisted", "12,50,0": "unlisted", "1 2": "unlisted",
	} {
		for _, text := range []string{
			"domain,limit (req/s)\nb.example,1\na.example,\"" + cell + "\"\n",
			"Domain;RPS\na.example;" + cell + "\nb.example;1\n",
			"a.example\t" + cell + "/s\nb.example\t1/s\n",
			"b.example;1/s\na.example;" + cell + " per second\n",
		} {
			if list := mustRead(t, bucket, text); amountOf(list, "a.example") != want || (list.Skipped == 1) != (want == "unlisted") {
				t.Errorf("%q: got %s and %q, want %s", text, amountOf(list, "a.example"), list.Report(), want)
			}
		}
	}
}

func TestTheOtherNumbersOfAFileTellItsDecimalMark(t *testing.T) {
	bucket := perHost()
	bucket.Burst = 3
	for others, want := range map[string]string{
		"b.example;1,250.50/s\n":             "12500/s",
		"b.example;1,250,000/s\n":            "12500/s",
		"b.example;2,5/s\n":                  "25/2s",
		"b.example;2,5/s\nc.example;2.5/s\n": "unlisted",
	} {
		if list := mustRead(t, bucket, "a.example;12,500/s\n"+strings.ReplaceAll(domains(300), ",", ";")+others); amountOf(list, "a.example") != want {
			t.Errorf("above %q: got %s and %q, want %s", others, amountOf(list, "a.example"), list.Report(), want)
		}
	}
}
