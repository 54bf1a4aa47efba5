package teams

import (
	"crypto/sha256"
	"encoding/base32"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
)

// owner parses a key file and returns the team that owns key, or "".
func owner(file, key string) string {
	l, err := Parse(file)
	if err != nil {
		return ""
	}
	m, _ := l.Find(key)
	return m.Team
}

func TestTextThatWasNotMeantAsAKeyNeverAuthenticates(t *testing.T) {
	for _, text := range strings.Fields(`
		Key KEY api_key API-Key ApiKey Token Secret Schluessel Zugangsschluessel API-Schluessel Clave clave_api Chiave Sleutel
		TBD tbd TODO TODO: TBD, t.b.d. TBD1 n/a N/A N.A. none None null nil revoked REVOKED! gesperrt pendiente a-definir noch-offen
		changeme ChangeMe changeme123 changemechangeme change-me-before-production REPLACE_WITH_REAL_KEY your-api-key-here
		sk-your-key-here yourapikeygoeshere to-be-determined revoked-2026-01-05 not-yet ask-bob no-key key-pending
		x 0 - -- ? ??? ... xxx XXXX 000000 ******** sk- sk-xxx sk-team-xxxxxxxxxxxxxxxxxxxxxxxx sk-... sk-proj-...a1b2 sk-****f00d
		<key> <paste-key-for-ads> [redacted] (none) {{key}} {{.Values.adsKey}} ${VAR} $ADS_KEY $(cat) %ADS_KEY% __ADS_KEY__ ADS_GATEWAY_API_KEY
		2026-01-05 5.1.2026 01/05/26 2026-01-05T10:00:00Z 5-Jan-2026 Q1/2026 12:30 $500 $500/month 100/min 50%
		ann@example.com ann.lee2+ads@mail.example.org @ann https://vault.example.com/ads/7 vault:secret/ads env:ADS_KEY /run/secrets/ads ads.key`) {
		file := "search " + secret + "\nads " + text + "\n"
		for _, shown := range []string{text, strings.TrimRight(text, ",")} {
			if team := owner(file, shown); team != "" {
				t.Errorf("%q authenticates as %s", shown, team)
			}
		}
		if owner(file, secret) != "search" {
			t.Errorf("%q keeps another team out", text)
		}
	}
}

func TestHeadersCommentsAndNotesNeverAuthenticate(t *testing.T) {
	const other = "sk-team-7Q2M4XW9RT5B8NC3"
	for lines, key := range map[string]string{
		"Team\tKey":             "Key",
		"Key Team":              "Team",
		"team,key":              "key",
		"Équipe;Jeton":          "Jeton",
		"team_name gateway_key": "gateway_key",
		"Column1 Column2":       "Column2",
		"Teams 2026":            "2026",
		"key team\nk3y9x team1": "team1",
		"0a1b2c3d4e5f6a7b8c data-science-platform": "data-science-platform",
		"// " + other:                       other,
		"//ads " + other:                    other,
		"-- " + other:                       other,
		"--ads " + other:                    other,
		"; " + other:                        other,
		";ads " + other:                     other,
		"- " + other:                        other,
		"ads // " + other:                   other,
		"ads //" + other:                    "//" + other,
		"ads " + other + " revoked":         other,
		"ads," + other + ",revoked":         other,
		"ads " + other + "\nbatch " + other: other,
		fmt.Sprintf("ads sha256:%x", sha256.Sum256([]byte("TBD"))): "TBD",
	} {
		file := lines + "\nsearch " + secret + "\n"
		if team := owner(file, key); team != "" {
			t.Errorf("%q: %q authenticates as %s", lines, key, team)
		}
		if owner(file, secret) != "search" {
			t.Errorf("%q keeps another team out", lines)
		}
	}
}

func TestRealKeysKeepWorking(t *testing.T) {
	keys := strings.Fields(`k3y9x abc123 hunter2 s3cret 48151623 k1 key1 key-b ads-key sk-ads key-of-ads ads-2026 xkqzvb aBcDxQ p@ssw0rd pa$$word a+b/c=
		correct-horse-battery-staple sk-demo-only-key-of-team-ads sk-ads-aaaaaaaaaaaaaaaaaaaa sk-revoked-0123456789abcdef
		3f2504e0-4f89-11d3-9a0c-0305e82c3301 $7k(Q!x9]z;Lm2&v; //9kQ2xW7mB4vN8cR1tY6uJ3hF5gD0sA`)
	random := rand.NewChaCha8([32]byte{})
	for range 2000 {
		raw := make([]byte, 32)
		_, _ = random.Read(raw)
		keys = append(keys, base64.StdEncoding.EncodeToString(raw), base64.RawURLEncoding.EncodeToString(raw), base64.StdEncoding.EncodeToString(raw[:12]),
			hex.EncodeToString(raw[:8]), "sk-team-"+base32.StdEncoding.EncodeToString(raw)[:26])
	}
	for _, key := range keys {
		if owner("ads "+key, key) != "ads" {
			t.Errorf("%q does not authenticate", key)
		}
	}
}

func TestSpreadsheetsAndListsGiveTheKeysOfThePlainFile(t *testing.T) {
	for _, line := range []string{
		"search %s,", "search %s;", "search %s ,", "search,%s", "search;%s", "search, %s", `"search","%s"`, "search,%s,,", "\"search\"\t\"%s\"",
		"search %s // Ann's", "search %s -- Ann's", "search %s ; Ann's", "search %s; # Ann's", "search,%s # Ann's, until May",
	} {
		if team := owner(fmt.Sprintf(line, secret), secret); team != "search" {
			t.Errorf("%q: the key belongs to %q", line, team)
		}
	}
}

func TestARowWithAnEmptyKeyCellHasNoKey(t *testing.T) {
	for row, text := range map[string]string{
		"ads,,OPS-4711": "OPS-4711", "ads; ;OPS-4711": "OPS-4711", "ads , , OPS-4711": "OPS-4711", `"ads","","OPS-4711"`: "OPS-4711",
		",ads,,OPS-4711": "OPS-4711", `"Squad 42",`: "42", `"Squad 42",""`: "42",
	} {
		l, err := Parse("search," + secret + "\n" + row)
		if _, known := l.Find(text); known || err != nil || len(l.Ignored) != 1 {
			t.Errorf("%s: %s is a key: %t; ignored: %v; %v", row, text, known, l.Ignored, err)
		}
	}
}

func TestAnUnpaddedSecretMayBeginLikeAComment(t *testing.T) {
	secret := base64.RawStdEncoding.EncodeToString(append([]byte{0xff, 0xff}, make([]byte, 30)...))
	if !strings.HasPrefix(secret, "//") || IsCommentedOut(secret) {
		t.Errorf("%s must count as a secret, although it begins with //", secret)
	}
	if !IsCommentedOut("//" + secret) {
		t.Errorf("//%s must count as a comment", secret)
	}
}

func TestALongHexadecimalKeyIsNoTeamName(t *testing.T) {
	if key := hex.EncodeToString([]byte("sixteen bytes...")); !looksLikeKey(key) {
		t.Errorf("%s would appear in logs as a team's name", key)
	}
}
