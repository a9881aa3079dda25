package web

import (
	kithclient "github.com/kith-go/kith/client"
	"github.com/kith-go/kith/kithtype"
)

func init() {
	documentedTypes["AddedJob"] = []any{kithclient.AddedJob{}}
	documentedTypes["ChangedJobs"] = []any{kithclient.ChangedJobs{}}
	documentedTypes["Job"] = []any{kithtype.Job{}}
	documentedTypes["JobQueue"] = []any{kithtype.JobQueue{}}
	documentedTypes["JobQueues"] = []any{kithclient.JobQueues{}}
	documentedTypes["Jobs"] = []any{kithclient.Jobs{}}
}

func (c *client) jobs() {
	const contentType, json = "Content-Type", "application/json"
	c.do(200, "POST", "/jobs/mail?id=a%2Fb&delay=1h&key=k&limit=1", `{"To": "ada"}`, contentType, json)
	c.do(409, "POST", "/jobs/mail?id=a%2Fb", "{}", contentType, json)
	c.do(200, "POST", "/jobs/mail", "[1]", contentType, json)

	c.get("/jobs")
	if page := c.get("/jobs/mail?limit=1"); page["next"] == nil {
		c.t.Errorf("the first of two pages is %v", page)
	}
	c.get("/jobs/mail?id=a%2Fb")
	c.do(404, "GET", "/jobs/mail?id=other", "")

	c.do(200, "POST", "/retry-jobs/mail?id=a%2Fb", "")
	c.do(200, "POST", "/retry-jobs/mail?state=set-aside", "")
	c.do(400, "DELETE", "/jobs/mail", "")
	c.do(200, "DELETE", "/jobs/mail?id=a%2Fb", "")
	c.do(409, "POST", "/retry-jobs/mail?id=a%2Fb", "")
}
