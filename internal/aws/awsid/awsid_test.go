// SPDX-License-Identifier: Apache-2.0

package awsid

import (
	"regexp"
	"strings"
	"testing"
)

func TestJobID(t *testing.T) {
	t.Parallel()
	prefix := JobPrefix("one")
	uuid := regexp.MustCompile(`^[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9]{12}([:#][0-9]+)?$`)
	for _, id := range []string{"1", "170", "17:0", "17#10", "999999999999"} {
		long := JobID(prefix, id)
		if !uuid.MatchString(long) {
			t.Errorf("%s gives %s, which is no UUID", id, long)
		}
		for _, spelled := range []string{long, strings.ToUpper(long)} {
			if got, ok := ParseJobID(prefix, spelled); !ok || got != id {
				t.Errorf("%s is read as %q, %v; want %s", spelled, got, ok, id)
			}
		}
		if !LooksLikeJobID(long) || LooksLikeJobID(long+"x") || LooksLikeJobID("g"+long[1:]) || LooksLikeJobID(long[1:]) || LooksLikeJobID(id) {
			t.Errorf("LooksLikeJobID is wrong about %s or a text near it", long)
		}
		if _, ok := ParseJobID(JobPrefix("two"), long); ok {
			t.Errorf("another cluster accepts %s", long)
		}
	}
	for _, end := range []string{"", "000000000000", "00000000001a", "+00000000017", "000000000017:", "000000000017:-1", "0000000000171", "000000000017/1"} {
		if got, ok := ParseJobID(prefix, prefix+end); ok {
			t.Errorf("an id that ends with %q is read as %s", end, got)
		}
	}
}

func TestARN(t *testing.T) {
	t.Parallel()
	for region, partition := range map[string]string{"eu-west-1": "aws", "cn-north-1": "aws-cn", "us-gov-west-1": "aws-us-gov"} {
		arn := Scope{Region: region, Account: "123456789012"}.ARN(JobDefinition, "train:3")
		if want := "arn:" + partition + ":batch:" + region + ":123456789012:job-definition/train:3"; arn != want {
			t.Errorf("got %s, want %s", arn, want)
		}
		if got := Name(JobDefinition, arn); got != "train:3" {
			t.Errorf("the name in %s is %q", arn, got)
		}
		if got := Name(JobQueue, arn); got != arn {
			t.Errorf("%s is taken for the queue %q", arn, got)
		}
	}
}
