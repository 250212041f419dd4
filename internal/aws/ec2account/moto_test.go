// SPDX-License-Identifier: Apache-2.0

//test:guides

package ec2account

import (
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/volley-batch/volley/internal/testing/mototest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const otherRegion = "eu-west-1"

func TestAgainstMoto(t *testing.T) {
	moto := mototest.Start(t)
	useEndpoint(t, moto.URL)
	for name, test := range map[string]func(*testing.T, *mototest.Server){
		"cut off": testCutOffAtEachChange, "users and regions": testUsersAndRegions, "data": testDataStay, "changed by hand": testChangesByHand,
		"given profile": testRegionWithoutRole, "buckets": testProbeOfBuckets,
	} {
		t.Run(name, func(t *testing.T) {
			test(t, moto)
			must(t, removeAll(t, true))
			if left := moto.Leftovers(t, otherRegion); len(left) > 0 {
				t.Errorf("the account still has %q", left)
			}
		})
	}
}

// runCutOff lets a command make so many changes, as if it were killed then. It reports whether the command wanted more.
func runCutOff(t *testing.T, moto *mototest.Server, changes int64, command func() error) bool {
	var sent atomic.Int64
	reads := regexp.MustCompile(`:(Get|Describe|List)`)
	moto.Intercept(func(w http.ResponseWriter, call mototest.Call, pass func(http.ResponseWriter)) {
		if !reads.MatchString(call.Permission) {
			sent.Add(1)
		}
		if sent.Load() > changes {
			writeRefusal(w, call, "CutOff")
			return
		}
		pass(w)
	})
	defer moto.Intercept(nil)
	if err := command(); sent.Load() <= changes {
		must(t, err)
	}
	return sent.Load() > changes
}

func wantNothingMissing(t *testing.T, region string) {
	t.Helper()
	plan, err := openAccount(t, region).Plan(t.Context(), Need{})
	if err != nil || len(plan.Missing) > 0 {
		t.Fatalf("%v\n%v", err, plan)
	}
}

// Each attempt has its own user, so that no later one removes what it has left. The region is not the profile's.
func testCutOffAtEachChange(t *testing.T, moto *mototest.Server) {
	setUp := func() error { return setUpAccount(t, otherRegion, Need{}) }
	remove := func() error { return removeAll(t, true) }
	for changes, more := int64(1), true; more; changes++ {
		t.Setenv("VOLLEY_EC2_USER", fmt.Sprint("removes", changes))
		runCutOff(t, moto, changes, setUp)
		must(t, remove())

		t.Setenv("VOLLEY_EC2_USER", fmt.Sprint("repeats", changes))
		setUpWasCut := runCutOff(t, moto, changes, setUp)
		must(t, setUp())
		wantNothingMissing(t, otherRegion)
		removalWasCut := runCutOff(t, moto, changes, remove)
		must(t, remove())
		more = setUpWasCut || removalWasCut
	}
}

func testUsersAndRegions(t *testing.T, moto *mototest.Server) {
	must(t, setUpAccount(t, "", Need{Coordinator: true}))
	before := moto.Leftovers(t, otherRegion)
	t.Setenv("VOLLEY_EC2_USER", "さくら")
	must(t, setUpAccount(t, "", Need{Coordinator: true}))
	must(t, setUpAccount(t, otherRegion, Need{GPU: true}))
	must(t, setUpAccount(t, otherRegion, Need{DiskGiB: 500}))
	must(t, removeAll(t, true))
	if after := moto.Leftovers(t, otherRegion); !slices.Equal(before, after) {
		t.Errorf("the first user had %q, and the account now has %q", before, after)
	}
	t.Setenv("VOLLEY_EC2_USER", "")
}

func testDataStay(t *testing.T, moto *mototest.Server) {
	must(t, setUpAccount(t, "", Need{Coordinator: true}))
	a := openAccount(t, "")
	moto.RunPython(t, `import boto3, sys
s3, name = boto3.client("s3"), sys.argv[1]
assert all(s3.get_public_access_block(Bucket=name)["PublicAccessBlockConfiguration"].values())
s3.put_object(Bucket=name, Key="a <é>", Body=b"1")
s3.put_bucket_versioning(Bucket=name, VersioningConfiguration={"Status": "Enabled"})
s3.put_object(Bucket=name, Key="b", Body=b"2")
s3.delete_object(Bucket=name, Key="b")`, a.Bucket)
	must(t, removeAll(t, false))
	inventories, err := ReadInventories(t.Context(), "", func(list ...*volleyv1.Finding) { t.Error(list) })
	must(t, err)
	if got := inventories[0].String(); !strings.Contains(got, "t3.small, stopped") || !strings.Contains(got, "3 objects") {
		t.Errorf("want a stopped coordinator and all objects:\n%s", got)
	}
	if woken, err := a.WakeCoordinator(t.Context()); err != nil || woken.State != "running" {
		t.Errorf("the coordinator is %+v, %v", woken, err)
	}
}

func testChangesByHand(t *testing.T, moto *mototest.Server) {
	const findGroup = `import boto3, sys
ec2, iam = boto3.client("ec2"), boto3.client("iam")
[group] = [g["GroupId"] for g in ec2.describe_security_groups()["SecurityGroups"] if g["GroupName"] != "default"]
`
	must(t, setUpAccount(t, "", Need{}))
	a := openAccount(t, "")
	moto.RunPython(t, findGroup+`ec2.delete_security_group(GroupId=group)
policy = iam.create_policy(PolicyName="own", PolicyDocument=sys.argv[2])["Policy"]
iam.attach_role_policy(RoleName=sys.argv[1], PolicyArn=policy["Arn"])`, a.workerName(), encodePolicy(bucketAccess(a)))
	must(t, setUpAccount(t, "", Need{}))
	moto.RunPython(t, findGroup+`[version] = ec2.describe_launch_template_versions(Versions=["$Latest"])["LaunchTemplateVersions"]
assert version["LaunchTemplateData"]["NetworkInterfaces"][0]["Groups"] == [group], version
ec2.revoke_security_group_ingress(GroupId=group, IpProtocol="tcp", FromPort=22, ToPort=22, CidrIp="0.0.0.0/0")`)
	wantNothingMissing(t, "")
}

// The caller's removal must find the region by its bucket.
func testRegionWithoutRole(t *testing.T, moto *mototest.Server) {
	must(t, setUpAccount(t, otherRegion, Need{WorkerProfile: "given", MultiNodeTypes: []string{"p5.48xlarge"}}))
	made := strings.Join(moto.Leftovers(t, otherRegion), ", ")
	if strings.Contains(made, "role") || !strings.Contains(made, "placement-group") || strings.Count(made, "template") != 2 {
		t.Errorf("the account has %s", made)
	}
}

func testProbeOfBuckets(t *testing.T, moto *mototest.Server) {
	const bucket = "import boto3; b = boto3.resource('s3').Bucket('lab'); "
	moto.RunPython(t, bucket+"b.create(); b.put_object(Key='closed/a', Body=b'1'); b.put_object(Key='open/a', Body=b'1', ACL='public-read')")
	plan := applyNeed(t, Need{})
	for pattern, want := range map[string]DataAccess{"s3://lab/open/*": DataReadable, "s3://lab/closed/*": DataDenied, "s3://typo/a": DataWithoutBucket} {
		if got := plan.ProbeData(t.Context(), pattern); got != want {
			t.Errorf("%s: got %d, want %d", pattern, got, want)
		}
	}
	moto.RunPython(t, bucket+"b.objects.delete(); b.delete()")
}
