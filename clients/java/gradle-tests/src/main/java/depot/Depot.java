package depot;

import holdfast.client.Hold;
import holdfast.client.InMemoryCluster;
import holdfast.spring.Locked;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;

@SpringBootApplication
public class Depot {
    public static void main(String[] args) {
        try (var context = SpringApplication.run(new Class<?>[] {Depot.class, InMemoryCluster.class}, args)) {
            System.out.println(Locked.class.getModule() + " took "
                    + context.getBean(Depot.class).pack(7));
        }
    }

    @Locked("parcel/#{#id}")
    public String pack(long id) {
        return Hold.current().name();
    }
}
