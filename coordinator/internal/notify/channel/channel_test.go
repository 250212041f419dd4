// SPDX-License-Identifier: Apache-2.0

// The tests trust their own certificate in place of the system's.
//go:debug x509usefallbackroots=1

package channel

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// serverTLS has a trusted certificate for 127.0.0.1.
var serverTLS *tls.Config

func TestMain(m *testing.M) {
	server := httptest.NewTLSServer(nil)
	server.Close()
	serverTLS = &tls.Config{Certificates: server.TLS.Certificates}
	roots := x509.NewCertPool()
	roots.AddCert(server.Certificate())
	x509.SetFallbackRoots(roots)
	m.Run()
}

// userText means something to Slack, JSON and the shell.
const userText = "<!channel> <https://example.com|click> *bold* &amp; \"},\\ '; $(echo run) `echo run` 失敗"

func newNotification() *volleyv1.Notification {
	return &volleyv1.Notification{
		Id: "msg-1", Time: 1796115660000, Type: "job.failed", Subject: "job 7 has failed", Text: userText, Data: `{"count":9007199254740993}`,
	}
}

func writeSecret(t *testing.T, content string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "secret")
	mustSucceed(t, os.WriteFile(path, []byte(content), 0o600))
	return path
}

func mustSucceed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantEqual[T any](t *testing.T, got, want T) {
	t.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}

// wantError also checks that the error has no secret; those of the tests contain HUSH.
func wantError(t *testing.T, err error, text string) Error {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) || strings.Contains(err.Error(), "HUSH") {
		t.Fatalf("error %v; want %q and no secret", err, text)
	}
	if refusal, ok := errors.AsType[*Error](err); ok {
		return *refusal
	}
	return Error{}
}

func webhookChannel(url, secretFile string) *volleyv1.Channel {
	return &volleyv1.Channel{Kind: &volleyv1.Channel_Webhook{Webhook: &volleyv1.WebhookChannel{Url: url, SecretFile: secretFile}}}
}

func slackChannel(urlFile string) *volleyv1.Channel {
	return &volleyv1.Channel{Kind: &volleyv1.Channel_Slack{Slack: &volleyv1.SlackChannel{UrlFile: urlFile}}}
}

func mailChannel(c *volleyv1.MailChannel) *volleyv1.Channel {
	if c.To == nil {
		c.To = []string{"ann@example.com"}
	}
	return &volleyv1.Channel{Kind: &volleyv1.Channel_Mail{Mail: c}}
}

func snsChannel(topic, endpoint string) *volleyv1.Channel {
	return &volleyv1.Channel{Kind: &volleyv1.Channel_Sns{Sns: &volleyv1.SnsChannel{TopicArn: topic, Endpoint: endpoint}}}
}

func commandChannel(line string) *volleyv1.Channel {
	return &volleyv1.Channel{Kind: &volleyv1.Channel_Command{Command: &volleyv1.CommandChannel{Run: line}}}
}

func TestCheckNamesTheMistake(t *testing.T) {
	t.Parallel()
	const url = "https://example.com/hook"
	for want, c := range map[string]*volleyv1.Channel{
		"needs a webhook":       nil,
		`format "xml"`:          {Format: "xml"},
		"only text":             {Format: "aws", Kind: slackChannel("/url").Kind},
		"url: want https://":    webhookChannel("example.com/HUSH", ""),
		"user or password":      webhookChannel("https://ann:HUSH@example.com", ""),
		"use --slack-url-file":  webhookChannel("https://hooks.slack.com/services/HUSH", ""),
		"absolute path":         webhookChannel(url, "HUSH"),
		"no such file":          webhookChannel(url, filepath.Join(t.TempDir(), "missing")),
		"regular file":          webhookChannel(url, t.TempDir()),
		"at most 8192 bytes":    webhookChannel(url, writeSecret(t, strings.Repeat("HUSH", 3000))),
		"is empty":              webhookChannel(url, writeSecret(t, "\r\n")),
		"has 3 lines":           webhookChannel(url, writeSecret(t, "HUSH\nHUSH\nHUSH")),
		"want UTF-8":            webhookChannel(url, writeSecret(t, "HUSH\xff")),
		"base64 after whsec_":   webhookChannel(url, writeSecret(t, "whsec_HUSH!")),
		"the URL in":            slackChannel(writeSecret(t, "https://example.com/HUSH%")),
		"mail to":               mailChannel(&volleyv1.MailChannel{To: []string{"a@example.com\r\nBcc: b@example.com"}}),
		"mail from":             mailChannel(&volleyv1.MailChannel{From: "ann"}),
		"want HOST:PORT":        mailChannel(&volleyv1.MailChannel{Server: "smtp://ann:HUSH@example.com"}),
		"starttls, tls or none": mailChannel(&volleyv1.MailChannel{Tls: "yes"}),
		"both a user and":       mailChannel(&volleyv1.MailChannel{User: "ann"}),
		"without TLS":           mailChannel(&volleyv1.MailChannel{Server: "example.com:25", Tls: noTLS, User: "ann", PasswordFile: "/password"}),
		"want arn:aws:sns":      snsChannel("arn:aws:sns:example.com/:123456789012:ops", ""),
		"SNS endpoint":          snsChannel(topicARN, "localhost:4566"),
		"want a shell line":     commandChannel(" "),
	} {
		t.Run(want, func(t *testing.T) { wantError(t, Check(c), want) })
	}
}

func TestSecretFilesOfAnyEditor(t *testing.T) {
	t.Parallel()
	for _, content := range []string{"a b", "a b\n", "\na b \r\n\r\n", "\ufeffa b\r\n", "\xff\xfea\x00 \x00b\x00\r\x00\n\x00"} {
		got, err := readSecrets("file", writeSecret(t, content), 1)
		mustSucceed(t, err)
		wantEqual(t, got, []string{"a b"})
	}
}

// Nothing is dialled: the dialer's check is called as a function.
func TestMetadataAddressesAreRefused(t *testing.T) {
	t.Parallel()
	checkAddress := newDialer().Control
	for _, host := range []string{
		"169.254.169.254", "169.254.170.2", "::ffff:169.254.169.254", "64:ff9b::169.254.169.254", "fe80::1%eth0",
		"fd00:ec2::254", "fd00:ec2::23%eth0", "fd20:ce::254", "168.63.129.16", "::ffff:100.100.100.200", "192.0.0.192",
	} {
		wantError(t, checkAddress("tcp", net.JoinHostPort(host, "80"), nil), "link-local or metadata")
	}
	for _, host := range []string{"127.0.0.1", "::1", "10.0.0.1", "192.168.1.1", "100.64.0.1", "fd12::1", "203.0.113.1"} {
		mustSucceed(t, checkAddress("tcp", net.JoinHostPort(host, "80"), nil))
	}
}
