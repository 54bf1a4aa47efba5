package config

import (
	"slices"
	"strings"
	"testing"
)

func TestEveryLineOfATokenFileCountsOrIsNamed(t *testing.T) {
	const first, second = "0123456789abcdef-1", "0123456789abcdef-2"
	c := Default()
	c.Admin.TokenFile = write(t, "# until May\r\n"+first+"\r\n\r\n#"+first+"\r\nshort\r\n  "+second)
	s, err := c.Secrets()
	if err != nil || !slices.Equal(s.Tokens, []string{first, second}) || len(s.Warnings) != 1 || !strings.Contains(s.Warnings[0], ":5: ") {
		t.Errorf("got %v, %v", s, err)
	}
	if sent, err := ReadToken(c.Admin.TokenFile); sent != first {
		t.Errorf("a client sends %q, %v", sent, err)
	}
	c.Admin.ReadTokenFile = write(t, second)
	if _, err := c.Secrets(); err == nil || !strings.Contains(err.Error(), "may change everything") {
		t.Errorf("an admin token among the read tokens: got %v", err)
	}
	if _, err := Parse("x", []byte(small+"admin: {read_token_file: /r}")); err == nil || !strings.Contains(err.Error(), "has no effect") {
		t.Errorf("read tokens alone: got %v", err)
	}
}

func TestAKeysTokenIsNoOtherToken(t *testing.T) {
	const admin, read, keys, caller = "0123456789abcdef-1", "0123456789abcdef-2", "0123456789abcdef-3", "0123456789abcdef-4"
	c := Default()
	c.Admin.TokenFile = write(t, admin)
	c.Admin.ReadTokenFile = write(t, read)
	c.LimitAPI = &LimitAPI{TokenFile: write(t, caller)}
	for _, token := range []string{admin, read, keys, caller} {
		c.Admin.KeysTokenFile = write(t, token)
		if s, err := c.Secrets(); slices.Equal(s.KeysTokens, []string{token}) != (token == keys) {
			t.Errorf("%s: got %v, %v", token, s.KeysTokens, err)
		}
	}
	if _, err := Parse("x", []byte(small+"admin: {keys_token_file: /k}")); err == nil || !strings.Contains(err.Error(), "has no effect") {
		t.Errorf("tokens for keys alone: got %v", err)
	}
}

func TestAPlaceholderIsNoAdminToken(t *testing.T) {
	const token = "0123456789abcdef"
	for _, line := range []string{
		"REPLACE_WITH_YOUR_TOKEN", "${SUBAK_ADMIN_TOKEN}", "<paste-the-token-here>", "changemechangeme", "ann.lee@example.com", "2026-01-05T10:00:00Z",
		strings.Repeat("-", 40), strings.Repeat("=", 40), strings.Repeat("x", 32), "//fedcba9876543210", ";fedcba9876543210",
	} {
		c := Default()
		c.Admin.TokenFile = write(t, token+"\n"+line)
		if s, err := c.Secrets(); err != nil || !slices.Equal(s.Tokens, []string{token}) {
			t.Errorf("%q after a token: got %v, %v", line, s.Tokens, err)
		}
		c.Admin.TokenFile = write(t, line)
		if s, err := c.Secrets(); err == nil {
			t.Errorf("%q alone: got %v", line, s.Tokens)
		}
	}
}

func TestACommentIsNotAcceptedAsAToken(t *testing.T) {
	const token = "0123456789abcdef"
	for _, comment := range []string{"#retired-" + token, strings.Repeat("#", 40), "#" + token + "\n#another-comment-without-spaces"} {
		c := Default()
		c.Admin.TokenFile = write(t, comment+"\n"+token)
		if s, err := c.Secrets(); err != nil || !slices.Equal(s.Tokens, []string{token}) || len(s.Warnings) != 0 {
			t.Errorf("%q above a token: got %v, %v", comment, s, err)
		}
		c.LimitAPI = &LimitAPI{}
		for _, file := range []*string{&c.Admin.TokenFile, &c.Admin.ReadTokenFile, &c.Admin.KeysTokenFile, &c.LimitAPI.TokenFile} {
			*file = write(t, comment)
			if s, err := c.Secrets(); err == nil || !strings.Contains(err.Error(), "has no token") || strings.Contains(err.Error(), token) {
				t.Errorf("%q alone: got %v, %v", comment, s, err)
			}
			if sent, err := ReadToken(*file); err == nil {
				t.Errorf("%q alone: a client sends %q", comment, sent)
			}
			*file = ""
		}
	}
}
