// SPDX-License-Identifier: Apache-2.0

package remote

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/aws/smithy-go/middleware"
	smithyhttp "github.com/aws/smithy-go/transport/http"
)

// Decoding XML with the SDK takes most of the time of a large listing. So the entries of a page that is written in the
// usual, plain way are read here, and the SDK gets only the rest. Any other page is left to it.

// addPageReader is an option for ListObjectsV2. It reads plain entries, and removes odd dates from the others. It must be
// followed by s3store.RequireWholeListing, which reads and closes the body.
func addPageReader(stack *middleware.Stack) error {
	var taken []types.Object // from the answer to the last attempt
	read := func(ctx context.Context, in middleware.DeserializeInput, next middleware.DeserializeHandler) (middleware.DeserializeOutput, middleware.Metadata, error) {
		out, metadata, err := next.HandleDeserialize(ctx, in)
		answer, ok := out.RawResponse.(*smithyhttp.Response)
		if err != nil || !ok || answer.StatusCode != http.StatusOK {
			return out, metadata, err
		}
		var page strings.Builder
		_, err = io.Copy(&page, answer.Body)
		entries, rest := cutPlainEntries(page.String())
		taken = entries
		answer.Body = io.NopCloser(strings.NewReader(withoutOddDates(rest)))
		return out, metadata, err
	}
	complete := func(ctx context.Context, in middleware.InitializeInput, next middleware.InitializeHandler) (middleware.InitializeOutput, middleware.Metadata, error) {
		out, metadata, err := next.HandleInitialize(ctx, in)
		if page, ok := out.Result.(*s3.ListObjectsV2Output); ok && len(taken) > 0 {
			page.Contents = taken
		}
		return out, metadata, err
	}
	return errors.Join(
		stack.Deserialize.Add(middleware.DeserializeMiddlewareFunc("ReadPlainEntries", read), middleware.After),
		stack.Initialize.Add(middleware.InitializeMiddlewareFunc("AddPlainEntries", complete), middleware.After))
}

// cutPlainEntries takes all entries of a page, or none.
func cutPlainEntries(page string) (entries []types.Object, rest string) {
	if strings.Contains(page, "<!") { // in a comment or CDATA, a tag is none
		return nil, page
	}
	var others strings.Builder
	for rest = page; ; {
		before, after, hasEntry := strings.Cut(rest, "<Contents>")
		others.WriteString(before)
		if !hasEntry {
			break
		}
		var fields string
		fields, rest, hasEntry = strings.Cut(after, "</Contents>")
		entry, isPlain := parsePlainEntry(fields)
		if !hasEntry || !isPlain {
			return nil, page
		}
		entries = append(entries, entry)
	}
	if strings.Contains(strings.ToLower(others.String()), "contents") { // it may be an entry in another spelling
		return nil, page
	}
	return entries, others.String()
}

// parsePlainEntry reads the key, ETag, size and date.
func parsePlainEntry(fields string) (entry types.Object, isPlain bool) {
	for fields = strings.TrimSpace(fields); fields != ""; fields = strings.TrimSpace(fields) {
		tag, rest, _ := strings.Cut(fields, ">")
		name, isTag := strings.CutPrefix(tag, "<")
		value, after, isClosed := strings.Cut(rest, "</"+name+">")
		if !isTag || !isClosed || !setField(&entry, name, value) {
			return entry, false
		}
		fields = after
	}
	return entry, entry.Key != nil
}

func setField(entry *types.Object, name, value string) (isPlain bool) {
	switch name {
	case "Key":
		entry.Key = parsePlainText(value)
		return entry.Key != nil
	case "ETag":
		entry.ETag = parsePlainText(value)
		return entry.ETag != nil
	case "Size":
		size, err := strconv.ParseInt(value, 10, 64)
		entry.Size = &size
		return err == nil
	case "LastModified":
		at, err := time.Parse(time.RFC3339, value)
		entry.LastModified = &at
		return err == nil
	case "StorageClass", "Owner", "ChecksumAlgorithm", "ChecksumType", "RestoreStatus", "Type":
		return true
	}
	return false
}

var quoteEntities = strings.NewReplacer("&quot;", `"`, "&#34;", `"`)

// parsePlainText returns a copy, which does not keep the page in memory; nil: XML may have something to say about the text.
func parsePlainText(value string) *string {
	text := strings.Clone(value)
	if strings.Contains(value, "&") {
		text = quoteEntities.Replace(value)
	}
	isSpecial := func(r rune) bool { return r < ' ' || r == '<' || r == '&' }
	if text == "" || !utf8.ValidString(text) || strings.ContainsFunc(text, isSpecial) {
		return nil
	}
	return &text
}
