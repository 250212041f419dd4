// SPDX-License-Identifier: Apache-2.0

package ec2test

import (
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strings"
)

const templateID = "lt-0123456789abcdef0"

type instanceType struct {
	name, architecture string
	cpus, memoryMiB    int
	gpu                string
	// price is on demand. 0: neither market lists one.
	price float64
	// zones has the last letter of each.
	zones string
}

var instanceTypes = []instanceType{
	{"c6i.large", "x86_64", 2, 4096, "", 0.1, "ab"},
	{"c6i.xlarge", "x86_64", 4, 8192, "", 0.2, "ab"},
	{"c6i.metal", "x86_64", 128, 262144, "", 6, "ab"},
	{"c6g.large", "arm64", 2, 4096, "", 0.08, "ab"},
	{"g5.xlarge", "x86_64", 4, 16384, "A10G", 1, "b"},
	{"p5.4xlarge", "x86_64", 16, 262144, "H100", 0, "a"},
}

func findType(name string) instanceType {
	if i := slices.IndexFunc(instanceTypes, func(t instanceType) bool { return t.name == name }); i >= 0 {
		return instanceTypes[i]
	}
	return instanceType{}
}

func zoneOf(subnet string) string {
	return map[string]string{"subnet-a": Region + "a", "subnet-b": Region + "b"}[subnet]
}

func describeTemplate(c *Cloud, form url.Values) answer {
	if form.Get("LaunchTemplateName") != "workers" && form.Get("LaunchTemplateId") != templateID {
		return refuse("InvalidLaunchTemplateName.NotFoundException")
	}
	if !slices.Contains([]string{"1", "$Default", "$Latest"}, form.Get("LaunchTemplateVersion.1")) {
		return refuse("InvalidLaunchTemplateId.VersionNotFound")
	}
	return answer{content: element("launchTemplateVersionSet>item",
		element("launchTemplateId", templateID), element("versionNumber", "1"), element("launchTemplateData", c.TemplateData))}
}

func describeSubnets(c *Cloud, form url.Values) answer {
	ids := listOf(form, "SubnetId.%d")
	if len(ids) == 0 {
		ids = []string{"subnet-a", "subnet-b"}
	}
	var items []string
	for _, id := range ids {
		if zoneOf(id) == "" {
			return refuse("InvalidSubnetID.NotFound")
		}
		items = append(items, element("item", element("subnetId", id), element("availabilityZone", zoneOf(id))))
	}
	return answerPage(c, form, "subnetSet", items)
}

func selectTypes(form url.Values) []instanceType {
	names := listOf(form, "InstanceType.%d")
	return slices.DeleteFunc(slices.Clone(instanceTypes), func(t instanceType) bool {
		return len(names) > 0 && !slices.Contains(names, t.name) || !passesFilters(form, map[string]string{"instance-type": t.name})
	})
}

func listTypes(form url.Values) (items []string) {
	for _, t := range selectTypes(form) {
		gpu := ""
		if t.gpu != "" {
			gpu = element("gpuInfo>gpus>item", element("name", t.gpu), element("manufacturer", "NVIDIA"), element("count", "1"), element("memoryInfo>sizeInMiB", "24576"))
		}
		items = append(items, element("item", element("instanceType", t.name), gpu,
			element("bareMetal", fmt.Sprint(strings.HasSuffix(t.name, ".metal"))), element("processorInfo>supportedArchitectures>item", t.architecture),
			element("vCpuInfo>defaultVCpus", fmt.Sprint(t.cpus)), element("memoryInfo>sizeInMiB", fmt.Sprint(t.memoryMiB))))
	}
	return items
}

func listOfferings(form url.Values) (items []string) {
	for _, t := range selectTypes(form) {
		for _, zone := range t.zones {
			items = append(items, element("item", element("instanceType", t.name), element("location", Region+string(zone))))
		}
	}
	return items
}

func listSpotPrices(form url.Values) (items []string) {
	for _, t := range selectTypes(form) {
		for _, zone := range t.zones {
			if price := t.price * float64(3+zone-'a') / 10; price > 0 {
				items = append(items, element("item",
					element("instanceType", t.name), element("availabilityZone", Region+string(zone)), element("spotPrice", fmt.Sprintf("%f", price))))
			}
		}
	}
	return items
}

func getProducts(c *Cloud, body []byte) answer {
	var request struct {
		Filters   []struct{ Field, Value string }
		NextToken string
	}
	if err := json.Unmarshal(body, &request); err != nil {
		return refuse("InvalidParameterException")
	}
	products := []string{}
	for _, filter := range request.Filters {
		for name := range strings.SplitSeq(filter.Value, ",") {
			if t := findType(name); filter.Field == "instanceType" && t.price > 0 {
				products = append(products, fmt.Sprintf(`{"product": {"attributes": {"instanceType": %q}},
					"terms": {"OnDemand": {"A.B": {"priceDimensions": {"A.B.C": {"unit": "Hrs", "pricePerUnit": {"USD": "%.10f"}}}}}}}`, name, t.price))
			}
		}
	}
	var page struct {
		PriceList []string
		NextToken string `json:",omitempty"`
	}
	page.PriceList, page.NextToken = cutPage(products, request.NextToken, c.PageSize)
	content, _ := json.Marshal(page) // it has only strings
	return answer{content: string(content)}
}
