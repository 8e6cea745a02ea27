// Records that were acknowledged survive the loss of their partition's leader.
package failover

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

type cluster struct {
	Control string
	Nodes   []struct{ Address string }
}

// startCluster starts three nodes, which are removed when the test ends.
func startCluster(t *testing.T) (started cluster) {
	command := exec.Command("ottla", "dev", "--ephemeral", "-n", "3", "-o", "json")
	command.Stderr = os.Stderr
	output, _ := command.StdoutPipe()
	if err := command.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		command.Process.Signal(os.Interrupt)
		command.Wait()
	})
	if err := json.NewDecoder(output).Decode(&started); err != nil {
		t.Fatal("the cluster did not start: ", err)
	}
	return started
}

// call sends a request to the control URL, and returns the node that the response names.
func (c cluster) call(t *testing.T, method, route string) int {
	request, _ := http.NewRequest(method, c.Control+route, nil)
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	var body struct {
		Node  int
		Error string
	}
	if err := json.NewDecoder(response.Body).Decode(&body); err != nil || body.Error != "" {
		t.Fatal(route, err, body.Error)
	}
	return body.Node
}

func TestRecordsSurviveAKilledLeader(t *testing.T) {
	ottla := startCluster(t)
	seeds := kgo.SeedBrokers(ottla.Nodes[0].Address, ottla.Nodes[1].Address)
	client, err := kgo.NewClient(seeds, kgo.AllowAutoTopicCreation(), kgo.DefaultProduceTopic("orders"))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	produce := func(value string) {
		if err := client.ProduceSync(t.Context(), kgo.StringRecord(value)).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}

	produce("before")
	leader := ottla.call(t, "GET", "/leader?topic=orders&partition=0")
	ottla.call(t, "POST", fmt.Sprintf("/nodes/%d/kill", leader))
	produce("after")

	client.AddConsumeTopics("orders")
	for _, expected := range []string{"before", "after"} {
		if read := client.PollRecords(t.Context(), 1).Records(); len(read) != 1 || string(read[0].Value) != expected {
			t.Fatalf("expected %s, but read %v", expected, read)
		}
	}
}
