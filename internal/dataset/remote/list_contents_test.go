// SPDX-License-Identifier: Apache-2.0

package remote

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	smithyhttp "github.com/aws/smithy-go/transport/http"
	"github.com/google/go-cmp/cmp"
)

const (
	pageBegin = `<?xml version="1.0" encoding="UTF-8"?><ListBucketResult xmlns="http://s3.amazonaws.com/doc/2006-03-01/"><Name>data</Name>`
	pageEnd   = `<IsTruncated>true</IsTruncated><NextContinuationToken>more</NextContinuationToken></ListBucketResult>`
	awsEntry  = `<Contents><Key>a+b%2Bc.jpg</Key><LastModified>2026-01-02T03:04:05.000Z</LastModified><ETag>&quot;tag-2&quot;</ETag>` +
		`<ChecksumAlgorithm>CRC64NVME</ChecksumAlgorithm><ChecksumType>FULL_OBJECT</ChecksumType><Size>10</Size><StorageClass>STANDARD</StorageClass></Contents>`
)

// clientWithAnswers returns a client whose requests get their body from answer. None leaves the process.
func clientWithAnswers(answer func() io.Reader) *s3.Client {
	return s3.New(s3.Options{
		Region: "us-east-1", BaseEndpoint: aws.String("http://server.test"),
		Retryer: retry.NewStandard(func(o *retry.StandardOptions) {
			o.Backoff = retry.BackoffDelayerFunc(func(int, error) (time.Duration, error) { return 0, nil })
		}),
		HTTPClient: smithyhttp.ClientDoFunc(func(r *http.Request) (*http.Response, error) {
			return &http.Response{StatusCode: http.StatusOK, Header: http.Header{}, Body: io.NopCloser(answer()), ContentLength: -1, Request: r}, nil
		}),
	})
}

// describePage has a line for each entry and for the next page, sorted; nil: the request has failed.
func describePage(t *testing.T, api *s3.Client, options ...func(*s3.Options)) []string {
	t.Helper()
	out, err := api.ListObjectsV2(t.Context(), &s3.ListObjectsV2Input{Bucket: aws.String("data")}, options...)
	if err != nil {
		return nil
	}
	lines := []string{"next: " + aws.ToString(out.NextContinuationToken)}
	for _, o := range out.Contents {
		lines = append(lines, fmt.Sprintf("%q %q %d %v", aws.ToString(o.Key), aws.ToString(o.ETag), aws.ToInt64(o.Size), aws.ToTime(o.LastModified)))
	}
	slices.Sort(lines)
	return lines
}

// TestContentsAreTheSDKs lists each entry between two usual ones, with and without addContentsReader.
func TestContentsAreTheSDKs(t *testing.T) {
	t.Parallel()
	with := func(old, text string) string { return strings.Replace(awsEntry, old, text, 1) }
	for name, c := range map[string]struct {
		entry string
		plain int
	}{
		"AWS":               {awsEntry, 3},
		"numbered quotes":   {strings.ReplaceAll(awsEntry, "&quot;", "&#34;"), 3},
		"bare quotes":       {strings.ReplaceAll(awsEntry, "&quot;", `"`), 3},
		"indented":          {strings.ReplaceAll(awsEntry, "><", ">\r\n\t<"), 3},
		"owner":             {with("<Size>", "<Owner><ID>1</ID><DisplayName>Zoë</DisplayName></Owner><Size>"), 3},
		"spaces around":     {with("a+b%2Bc.jpg", " a b "), 3},
		"other time":        {with("05.000Z", "05+01:00"), 3},
		"entity":            {with("a+b", "a&amp;quot;b"), 2},
		"not ASCII":         {with("a+b", "猫"), 2},
		"line end":          {with("a+b", "a\r\nb"), 2},
		"attribute":         {with("<Key>", `<Key xml:space="preserve">`), 2},
		"namespace":         {with("<Contents>", `<Contents xmlns="">`), 2},
		"empty element":     {with("<Size>", "<Owner/><Size>"), 2},
		"lower case":        {strings.ReplaceAll(awsEntry, "Size>", "size>"), 2},
		"restored":          {with("<Size>", "<RestoreStatus><IsRestoreInProgress>true</IsRestoreInProgress></RestoreStatus><Size>"), 2},
		"no key":            {"<Contents></Contents>", 2},
		"bad size":          {with(">10<", ">ten<"), 2},
		"bad time":          {with("2026-01-02T", "today "), 2},
		"not closed":        {strings.TrimSuffix(awsEntry, "</Contents>"), 1},
		"comment":           {"<!--" + awsEntry + "-->", 0},
		"CDATA":             {with("a+b", "<![CDATA[</Key></Contents>]]>"), 0},
		"beyond the search": {strings.Repeat(" ", maxPageBytes-len(pageBegin)-len(awsEntry)-20) + awsEntry, 1},
	} {
		page := pageBegin + awsEntry + c.entry + awsEntry + pageEnd
		api := clientWithAnswers(func() io.Reader { return strings.NewReader(page) })
		want := describePage(t, api)
		if diff := cmp.Diff(want, describePage(t, api, s3.WithAPIOptions(addContentsReader))); diff != "" {
			t.Errorf("%s (-SDK +ours):\n%s", name, diff)
		}
		if plain, _ := cutPlainContents(page[:min(len(page), maxPageBytes)]); len(plain) != c.plain || c.plain == 3 && len(want) != 4 {
			t.Errorf("%s: %d entries are plain, want %d; the SDK has %q", name, len(plain), c.plain, want)
		}
	}
}

func TestBrokenPageIsListedAgain(t *testing.T) {
	t.Parallel()
	answers := []io.Reader{
		io.MultiReader(strings.NewReader(pageBegin+awsEntry), iotest.ErrReader(errors.New("read: connection reset by peer"))),
		strings.NewReader(pageBegin + awsEntry + pageEnd),
	}
	api := clientWithAnswers(func() (first io.Reader) {
		first, answers = answers[0], answers[1:]
		return first
	})
	want := []string{`"a+b%2Bc.jpg" "\"tag-2\"" 10 2026-01-02 03:04:05 +0000 UTC`, "next: more"}
	if diff := cmp.Diff(want, describePage(t, api, s3.WithAPIOptions(addContentsReader))); diff != "" {
		t.Error(diff)
	}
}

func BenchmarkListPage(b *testing.B) {
	page := pageBegin + strings.Repeat(awsEntry, 1000) + pageEnd
	api := clientWithAnswers(func() io.Reader { return strings.NewReader(page) })
	for name, option := range map[string]func(*s3.Options){"SDK": s3.WithAPIOptions(), "plain": s3.WithAPIOptions(addContentsReader)} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				if _, err := api.ListObjectsV2(b.Context(), &s3.ListObjectsV2Input{Bucket: aws.String("data")}, option); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
