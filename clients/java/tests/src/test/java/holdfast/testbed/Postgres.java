package holdfast.testbed;

import java.io.IOException;
import java.net.URI;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import javax.sql.DataSource;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DriverManagerDataSource;

/** A PostgreSQL server with the fence guard and the example's tables. */
public final class Postgres implements AutoCloseable {
    private final Sandbox sandbox = new Sandbox();
    private final URI address = URI.create("postgresql://" + Sandbox.freeAddress() + "/postgres?user=tests");
    private final List<String> unprivileged = new ArrayList<>();
    private final Path programs = Path.of(Sandbox.variable("POSTGRES_BIN"));

    public Postgres() throws IOException {
        if (System.getProperty("user.name").equals("root")) {
            sandbox.run("chown", "nobody", ".");
            unprivileged.addAll(List.of("setpriv", "--reuid=nobody", "--regid=65534", "--clear-groups"));
        }
        sandbox.run(
                unprivileged,
                programs.resolve("initdb"),
                "--no-sync",
                "--auth=trust",
                "--username=tests",
                "--locale=C",
                "--encoding=UTF8",
                "data");
        sandbox.start(
                        unprivileged,
                        programs.resolve("postgres"),
                        "-Ddata",
                        "-F",
                        "-h" + address.getHost(),
                        "-p" + address.getPort(),
                        "--unix_socket_directories=")
                .awaitOutput("ready to accept connections");
        for (String script : List.of("guards/postgresql.sql", "clients/java/example/schema.sql")) {
            sql().execute(Files.readString(Sandbox.REPOSITORY.resolve(script)));
        }
    }

    public String url() {
        return "jdbc:" + address;
    }

    public DataSource dataSource() {
        return new DriverManagerDataSource(url());
    }

    public JdbcTemplate sql() {
        return new JdbcTemplate(dataSource());
    }

    @Override
    public void close() {
        try (sandbox) {
            sandbox.run(unprivileged, programs.resolve("pg_ctl"), "stop", "-Ddata", "--mode=immediate");
        }
    }
}
