// SPDX-License-Identifier: Apache-2.0

package ec2account

import (
	"maps"
	"net/url"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/findingtest"
)

var p5XML = nestXML("instanceTypeSet>item", nestXML("instanceType", "p5")+nestXML("placementGroupInfo>supportedStrategies>item", "cluster")+
	nestXML("networkInfo", nestXML("maximumNetworkCards", "32")+nestXML("efaInfo>maximumEfaInterfaces", "32")))

func applyNeed(t *testing.T, need Need, tags ...Tag) *Plan {
	t.Helper()
	a := openAccount(t, "")
	a.Tags = tags
	plan, err := a.Plan(t.Context(), need)
	must(t, err)
	must(t, plan.Apply(t.Context()))
	return plan
}

// wantInLastCall looks for parts of a request. Those that begin with "!" must be absent.
func wantInLastCall(t *testing.T, c *cannedAWS, permission string, parts ...string) {
	t.Helper()
	calls := c.calls[permission]
	if len(calls) == 0 {
		t.Fatalf("%s was not sent", permission)
	}
	body, err := url.QueryUnescape(string(calls[len(calls)-1].Body))
	must(t, err)
	for _, part := range parts {
		if text, isUnwanted := strings.CutPrefix(part, "!"); strings.Contains(body, text) == isUnwanted {
			t.Errorf("want %s in %s", part, body)
		}
	}
}

func wantWarning(t *testing.T, plan *Plan, kind *finding.Kind, want string) {
	t.Helper()
	warnings := plan.TakeWarnings()
	if want != "" {
		findingtest.WantKind(t, kind, warnings...)
	}
	if got := strings.Join(finding.Sentences(warnings), "\n"); !strings.Contains(got, want) || (got == "") != (want == "") {
		t.Errorf("got the warnings %q, want %q", got, want)
	}
}

func imageXML(architecture, more string) []string {
	return []string{nestXML("imagesSet>item", nestXML("imageId", "ami-2")+nestXML("architecture", architecture)+more)}
}

func TestGivenAMIAndProfiles(t *testing.T) {
	const profile = "arn:aws:iam::123456789012:instance-profile/lab/boss"
	disk := func(device, size string) string {
		return nestXML("item", nestXML("deviceName", device)+nestXML("ebs>volumeSize", size))
	}
	disks := nestXML("rootDeviceName", "/dev/xvda") + nestXML("blockDeviceMapping", disk("/dev/sdb", "500")+disk("/dev/xvda", "30"))
	c := startCannedAWS(t, answers{"ec2:DescribeImages": imageXML("arm64", disks)})
	must(t, setUpAccount(t, "", Need{AMI: "ami-2", Architecture: "arm64", WorkerProfile: "ml", CoordinatorProfile: profile, Coordinator: true}))
	wantInLastCall(t, c, "ec2:CreateLaunchTemplate", "ImageId=ami-2", "Profile.Name=ml", "1.DeviceName=/dev/xvda", "1.Ebs.VolumeSize=130", "2.Ebs.DeleteOnTermination=true")
	wantInLastCall(t, c, "ec2:RunInstances", "ImageId=ami-2", "Profile.Arn="+profile, "!Profile.Name", "t4g.small")
	for permission := range c.calls {
		if strings.HasPrefix(permission, "iam:") || strings.HasPrefix(permission, "ssm:") {
			t.Errorf("%s was sent", permission)
		}
	}
}

func TestGivenPartsThatCannotWork(t *testing.T) {
	for want, changes := range map[string]answers{
		"has no such AMI":            {"ec2:DescribeImages": {"!InvalidAMIID.NotFound"}},
		"is for Windows":             {"ec2:DescribeImages": imageXML("x86_64", nestXML("platform", "windows"))},
		"is for arm64_mac":           {"ec2:DescribeImages": imageXML("arm64_mac", "")},
		"is pending":                 {"ec2:DescribeImages": imageXML("x86_64", nestXML("imageState", "pending"))},
		"has no instance profile ml": {"ec2:RunInstances": {"!InvalidParameterValue Invalid IAM Instance Profile name"}},
		"iam:PassRole is missing":    {"ec2:RunInstances": {"!UnauthorizedOperation not authorized to perform: iam:PassRole"}},
	} {
		startCannedAWS(t, answers{"ec2:DescribeImages": imageXML("x86_64", "")}).setAnswers(changes)
		wantError(t, setUpAccount(t, "", Need{AMI: "ami-2", WorkerProfile: "ml"}), want)
	}
}

func TestGroupOfAnAdministrator(t *testing.T) {
	c := startCannedAWS(t, answers{"ec2:CreateSecurityGroup": {"!UnauthorizedOperation"}, "ec2:AuthorizeSecurityGroupIngress": {"!UnauthorizedOperation"}})
	wantError(t, setUpAccount(t, "", Need{}), "create the group "+adaName+"-vpc-1 in vpc-1 for you, with the tag volley:owner="+adaName)
	withRule := strings.Replace(groupXML, "</item>", nestXML("ipPermissions>item>ipProtocol", "tcp")+"</item>", 1)
	c.setAnswers(answers{"ec2:DescribeSecurityGroups": {withRule}})
	applyNeed(t, Need{})
	wantInLastCall(t, c, "ec2:CreateLaunchTemplate", "=sg-1")
}

func TestTagsReachAllThatIsCreated(t *testing.T) {
	c := startCannedAWS(t, answers{"ec2:DescribeInstanceTypes": {p5XML}, "s3:CreateBucket": {"!AccessDenied", ""}})
	plan := applyNeed(t, Need{Coordinator: true, MultiNodeTypes: []string{"p5"}}, Tag{"team", "vision"}, Tag{"Name", "a,b"})
	_, err := plan.LaunchCoordinator(t.Context(), "")
	must(t, err)
	for permission := range strings.FieldsSeq("ec2:CreateSecurityGroup ec2:CreateLaunchTemplate ec2:CreatePlacementGroup ec2:RunInstances") {
		wantInLastCall(t, c, permission, "&TagSpecification.1.Tag.2.Value=vision", "Tag.3.Value=a,b", "!Tag.2.Key=Name")
	}
	for permission := range strings.FieldsSeq("iam:CreateRole iam:CreateInstanceProfile s3:CreateBucket s3:PutBucketTagging") {
		wantInLastCall(t, c, permission, "vision", ownerTag, "!a,b")
	}
	wantInLastCall(t, c, "ec2:RunInstances", coordinatorTag, "network-interface")

	applyNeed(t, Need{Coordinator: true}, Tag{"team", "speech"})
	wantInLastCall(t, c, "ec2:CreateTags", "ResourceId.1=i-1", "Tag.1.Value=speech")
	c.setAnswers(answers{"ec2:CreateTags": {"!UnauthorizedOperation"}})
	wantWarning(t, applyNeed(t, Need{Coordinator: true}, Tag{"team", "speech"}), finding.CoordinatorInstanceOutdated, "keeps its earlier tags")
}

func routesXML(ofMain, ofSubnetA string) []string {
	table := func(association, gateway string) string {
		return nestXML("item", nestXML("associationSet>item", association)+nestXML("routeSet>item", nestXML("destinationCidrBlock", "0.0.0.0/0")+nestXML("gatewayId", gateway)))
	}
	return []string{nestXML("routeTableSet", table(nestXML("main", "true"), ofMain)+table(nestXML("subnetId", "subnet-a"), ofSubnetA))}
}

func TestPrivateSubnetsGetNoPublicAddress(t *testing.T) {
	for warning, row := range map[string]struct {
		routes   []string
		isPublic string
	}{
		"":                            {routesXML("igw-1", "vpce-1"), "true"},
		"needs a VPN":                 {routesXML("", "vgw-1"), "false"},
		"in subnet-a will not answer": {routesXML("igw-1", ""), "true"},
		"taken to be public":          {[]string{"!UnauthorizedOperation"}, "true"},
	} {
		c := startCannedAWS(t, answers{"ec2:DescribeRouteTables": row.routes})
		wantWarning(t, applyNeed(t, Need{Subnets: []string{"subnet-a", "subnet-b"}}), finding.InstancesMaybeUnreachable, warning)
		wantInLastCall(t, c, "ec2:CreateLaunchTemplate", "AssociatePublicIpAddress="+row.isPublic)
	}
}

func TestEFALayout(t *testing.T) {
	for _, row := range []struct {
		cards, efas     int
		public, private efaLayout
	}{
		{1, 0, efaLayout{}, efaLayout{}},
		{1, 1, efaLayout{true, 0}, efaLayout{true, 0}},
		{2, 1, efaLayout{true, 0}, efaLayout{true, 0}},
		{32, 32, efaLayout{true, 0}, efaLayout{true, 31}},
		{17, 16, efaLayout{}, efaLayout{false, 16}},
	} {
		if n := (networkAbility{Cards: row.cards, EFAs: row.efas}); n.chooseLayout(false) != row.public || n.chooseLayout(true) != row.private {
			t.Errorf("%+v: got %v and %v", row, n.chooseLayout(false), n.chooseLayout(true))
		}
	}
}

func TestEFAInPrivateSubnets(t *testing.T) {
	c := startCannedAWS(t, answers{"ec2:DescribeInstanceTypes": {p5XML}, "ec2:DescribeRouteTables": routesXML("", "")})
	applyNeed(t, Need{Subnets: []string{"subnet-a"}, MultiNodeTypes: []string{"p5"}})
	wantInLastCall(t, c, "ec2:CreateLaunchTemplate", ".1.InterfaceType=efa&", "32.NetworkCardIndex=31", "32.SecurityGroupId.1=sg-1", "!Interface.33", "!AssociatePublic")
	wantInLastCall(t, c, "ec2:AuthorizeSecurityGroupEgress", "Groups.1.GroupId=sg-1", "IpProtocol=-1")
}

func TestTypesWithAndWithoutEFAGetAWarning(t *testing.T) {
	startCannedAWS(t, answers{"ec2:DescribeInstanceTypes": {strings.Replace(p5XML, "<item>", nestXML("item>instanceType", "g5")+"<item>", 1)}})
	wantWarning(t, applyNeed(t, Need{MultiNodeTypes: []string{"p5", "g5"}}), finding.SlowInstanceNetwork, "EFA is only on p5,")
}

func TestDeniedFastNetworkOnlyWarns(t *testing.T) {
	for denied, want := range map[string]struct {
		groups, templates int
		warning           string
	}{
		"":                                 {1, 1, "gets 1 of its 32"},
		"ec2:DescribePlacementGroups":      {0, 1, "without a placement group"},
		"ec2:CreatePlacementGroup":         {0, 1, "ec2:CreatePlacementGroup is missing"},
		"ec2:AuthorizeSecurityGroupEgress": {1, 0, "without EFA"},
	} {
		startCannedAWS(t, answers{"ec2:DescribeInstanceTypes": {p5XML}}).denied = denied
		plan := applyNeed(t, Need{MultiNodeTypes: []string{"p5"}})
		wantWarning(t, plan, finding.SlowInstanceNetwork, want.warning)
		if len(plan.PlacementGroups) != want.groups || len(plan.EFATemplates) != want.templates {
			t.Errorf("without %s: %v and %v", denied, plan.PlacementGroups, plan.EFATemplates)
		}
	}
}

// privateDataAnswers are those of a private bucket and of a role as Volley has made it, except for changes.
func privateDataAnswers(changes answers) answers {
	policy := encodePolicy(bucketAccess(&Account{ID: "123456789012", Bucket: adaName + "-123456789012", partition: "aws"}))
	all := answers{
		"s3:ListBucket":        {nestXML("Contents", nestXML("Key", "a")+nestXML("Size", "1"))},
		"s3:GetObject":         {"!AccessDenied"},
		"s3:GetBucketPolicy":   {"!NoSuchBucketPolicy"},
		"iam:ListRolePolicies": {nestXML("ListRolePoliciesResult>PolicyNames>member", policyName)},
		"iam:GetRolePolicy":    {nestXML("GetRolePolicyResult>PolicyDocument", url.PathEscape(policy))},
	}
	maps.Copy(all, changes)
	return all
}

func TestDataAreDeniedOnlyIfNoPolicyCouldAllowThem(t *testing.T) {
	for name, row := range map[string]struct {
		changes answers
		profile string
		want    DataAccess
	}{
		"unchanged role":  {want: DataDenied},
		"no role yet":     {changes: answers{"iam:ListRolePolicies": {"!NoSuchEntity"}}, want: DataDenied},
		"public":          {changes: answers{"s3:GetObject": {""}}, want: DataReadable},
		"no bucket":       {changes: answers{"s3:ListBucket": {"!NoSuchBucket"}}, want: DataWithoutBucket},
		"given profile":   {profile: "ml"},
		"bucket policy":   {changes: answers{"s3:GetBucketPolicy": {"{}"}}},
		"edited policy":   {changes: answers{"iam:GetRolePolicy": {""}}},
		"unreadable role": {changes: answers{"iam:ListRolePolicies": {"!AccessDenied"}}},
		"attached policy": {changes: answers{"iam:ListAttachedRolePolicies": fullAccount()["iam:ListAttachedRolePolicies"]}},
	} {
		startCannedAWS(t, privateDataAnswers(row.changes))
		if got := applyNeed(t, Need{WorkerProfile: row.profile}).ProbeData(t.Context(), "s3://lab/*.jpg"); got != row.want {
			t.Errorf("%s: got %d, want %d", name, got, row.want)
		}
	}
}
