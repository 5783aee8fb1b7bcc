import java.math.BigDecimal;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import org.openapitools.client.*;
import org.openapitools.client.api.*;
import org.openapitools.client.model.*;

/** Runs on both libraries. Their ways to set the server's URL differ. */
class Main {
  static KvApi kv;
  static LeasesApi leases;

  public static void main(String[] args) throws Exception {
    var client = new ApiClient();
    boolean isNative = Boolean.getBoolean("native");
    String setUrl = isNative ? "updateBaseUri" : "setBasePath";
    ApiClient.class.getMethod(setUrl, String.class).invoke(client, args[0]);
    kv = new KvApi(client);
    leases = new LeasesApi(client);

    kv.putKeyWithPlain("a/b c", "h\u00e9llo", null, null, null, null, null, null);
    assert get("a/b c").getString().equals("h\u00e9llo");
    propose(new Command(set("a/b c", new StoredValue("hello"))));
    System.out.println("text " + get("a/b c").getString());

    var file = Files.write(Path.of("value"), new byte[] {-1, 0});
    try {
      kv.putKeyWithOctetStreamFromFile("bytes", file.toFile(), null, null, null, null, null, null);
    } catch (ApiException error) {
      assert isNative && error.getResponseBody().contains("the path of a file") : error;
      propose(new Command(set("bytes", new StoredValue(new Base64Bytes().base64("/wA=")))));
    }
    System.out.println("binary " + get("bytes").getBase64Bytes().getBase64());

    var results =
        propose(
            new Command(new GetCommand().kind(GetCommand.KindEnum.GET).key(key("a/b c"))),
            new Command(new DeleteCommand().kind(DeleteCommand.KindEnum.DELETE).key(key("bytes"))),
            new Command(new GetCommand().kind(GetCommand.KindEnum.GET).key(key("bytes"))));
    assert results.get(2).getValue() == null;
    System.out.println(
        "proposal " + results.get(0).getValue().getString() + " " + results.get(1).getVersion());

    for (boolean isAbsent : List.of(true, false)) {
      var txn =
          new TxnCommand()
              .kind(TxnCommand.KindEnum.TXN)
              .addChecksItem(new Check().key(key("txn")).expectAbsent(true))
              .addCommandsItem(new SimpleCommand(set("txn", new StoredValue("x"))));
      assert propose(new Command(txn)).get(0).getOk() == isAbsent;
      assert grant(new FirstWrite().key(key("first")).expectAbsent(true)).getFirstWrite().getOk()
          == isAbsent;
    }
    var swap =
        new CheckAndSetCommand()
            .kind(CheckAndSetCommand.KindEnum.CHECK_AND_SET)
            .key(key("txn"))
            .addExpectOneOfItem(new ExpectedState("x"))
            .newValue(new StoredValue("y"));
    assert propose(new Command(swap)).get(0).getOk();

    var request = new LockRequest().key(key("lock")).value(key("me")).ttlMs(600_000L);
    request.setWaitMs(BigDecimal.ZERO);
    var held = leases.requestLock(request, null, null, null);
    var refused = leases.requestLock(request, null, null, null);
    leases.revokeLease(held.getId(), null, null);
    var next = leases.requestLock(request, null, null, null);
    System.out.println("lock " + refused.getOk() + " " + (next.getToken() > held.getToken()));

    var lease = grant(new FirstWrite().key(key("leased")));
    assert get("leased").getString().equals("x");
    long ttlMs = leases.renewLease(lease.getId(), null, null).getTtlMs();
    leases.revokeLease(lease.getId(), null, null);
    try {
      get("leased");
    } catch (ApiException error) {
      System.out.println("lease " + lease.getTokenBase() + " " + ttlMs + " " + error.getCode());
    }
  }

  static JsonBytes key(String text) {
    return new JsonBytes(text);
  }

  static JsonBytes get(String key) throws ApiException {
    return kv.getKeyAsJson(key, null, null, null, null, null, null).getValue();
  }

  static SetCommand set(String key, StoredValue value) {
    return new SetCommand().kind(SetCommand.KindEnum.SET).key(key(key)).value(value);
  }

  static List<Result> propose(Command... commands) throws ApiException {
    return kv.propose(new Proposal().commands(List.of(commands)), null, null, null).getResults();
  }

  static GrantResponse grant(FirstWrite write) throws ApiException {
    var request = new GrantRequest().ttlMs(600_000L).firstWrite(write.value(new JsonBytes("x")));
    return leases.grantLease(request, null, null, null);
  }
}
