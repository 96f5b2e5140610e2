// Watch NODE...: keeps a copy of the keys under flags/, and prints it after each call.
import java.sql.*;
import java.util.*;

public class Watch {
    public static void main(String[] urls) throws InterruptedException {
        Map<String, String> flags = new TreeMap<>();
        Long after = null;
        for (int i = 0; ; i = (i + 1) % urls.length) {
            try (var node = DriverManager.getConnection(urls[i], System.getenv("PGUSER"), System.getenv("PGPASSWORD"));
                 var watch = node.prepareStatement("SELECT kind, key, value, seen FROM paxos_watch(?, 'flags/')")) {
                node.setNetworkTimeout(Runnable::run, 40_000);
                while (true) {
                    watch.setObject(1, after, Types.BIGINT);
                    for (ResultSet row = watch.executeQuery(); row.next(); ) {
                        switch (row.getString("kind")) {
                            case "clear": flags.clear(); break;
                            case "put": flags.put(row.getString("key"), row.getString("value")); break;
                            case "delete": flags.remove(row.getString("key")); break;
                        }
                        after = row.getObject("seen", Long.class);
                    }
                    System.out.println(flags);
                }
            } catch (SQLException error) {
                System.err.println(error.getMessage());
                Thread.sleep(100);
            }
        }
    }
}
