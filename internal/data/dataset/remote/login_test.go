// SPDX-License-Identifier: Apache-2.0

package remote

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"
)

func sessionInFile(profile, token string) string {
	return fmt.Sprintf("[%s]\naws_access_key_id = %s\naws_secret_access_key = made up\naws_session_token = %[2]s\n", profile, token)
}

func wantNewest(t *testing.T, l *Login, now time.Time, token string, wantEnded bool) {
	t.Helper()
	if c, isEnded := l.Newest(t.Context(), now); !strings.Contains(c.Secret, `"sessionToken":"`+token+`"`) || isEnded != wantEnded {
		t.Errorf("got %s and ended %t, want %s and %t", c.Secret, isEnded, token, wantEnded)
	}
}

func TestLoginFollowsItsFile(t *testing.T) {
	startFake(t, nil)
	t.Setenv("AWS_ACCESS_KEY_ID", "")
	const file = "AWS_SHARED_CREDENTIALS_FILE"
	setFile(t, file, sessionInFile("default", "submitted"))
	asSubmitter(t)
	var l Login
	now := time.Now()
	for _, token := range []string{"morning", "noon"} {
		rewriteFile(t, file, sessionInFile("default", token))
		wantNewest(t, &l, now, token, false)
	}
	rewriteFile(t, file, "")
	wantNewest(t, &l, now, "noon", true)
	rewriteFile(t, file, sessionInFile("default", "evening"))
	wantNewest(t, &l, now, "evening", false)
}

func TestLoginSearchesAtHalfOfTheTimeLeft(t *testing.T) {
	startFake(t, nil)
	t.Setenv("AWS_ACCESS_KEY_ID", "")
	const made = "MADE_CREDENTIALS"
	now := time.Now()
	logIn := func(token string, lasts time.Duration) {
		rewriteFile(t, made, fmt.Sprintf(`{"Version": 1, "AccessKeyId": "a", "SecretAccessKey": "made up", "SessionToken": %q, "Expiration": %q}`,
			token, now.Add(lasts).Format(time.RFC3339)))
	}
	setFile(t, made, "")
	setFile(t, "AWS_CONFIG_FILE", "[default]\ncredential_process = cat "+os.Getenv(made))
	logIn("morning", 4*time.Hour)
	var l Login
	wantNewest(t, &l, now, "morning", false)
	logIn("noon", 6*time.Hour)
	wantNewest(t, &l, now.Add(110*time.Minute), "morning", false)
	wantNewest(t, &l, now.Add(2*time.Hour), "noon", false)
	rewriteFile(t, made, "")
	wantNewest(t, &l, now.Add(4*time.Hour), "noon", true)
	logIn("evening", 9*time.Hour)
	wantNewest(t, &l, now.Add(4*time.Hour+time.Second), "noon", true)
	wantNewest(t, &l, now.Add(4*time.Hour+minSearchPause), "evening", false)
}

func TestNameOfLogin(t *testing.T) {
	f := startFake(t, nil)
	setFile(t, "AWS_SHARED_CREDENTIALS_FILE", sessionInFile("default", "a")+sessionInFile("admin", "b"))
	setFile(t, "AWS_CONFIG_FILE", "")
	loginWith := func(key, token, profile, endpoint string) string {
		t.Setenv("AWS_ACCESS_KEY_ID", key)
		t.Setenv("AWS_SESSION_TOKEN", token)
		t.Setenv("AWS_PROFILE", profile)
		t.Setenv("AWS_ENDPOINT_URL_S3", endpoint)
		c, err := ExportCredentials(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return c.Login
	}
	different := map[string]bool{
		loginWith("", "", "", f.url): true, loginWith("", "", "admin", f.url): true, loginWith("", "", "", f.url+"/other"): true,
		loginWith("one", "", "", f.url): true, loginWith("two", "", "", f.url): true, loginWith("one", "a", "", f.url): true,
	}
	if len(different) != 6 {
		t.Errorf("only these differ: %v", different)
	}
	if loginWith("one", "a", "", f.url) != loginWith("two", "b", "", f.url) {
		t.Error("a new session in variables is another login")
	}
}
