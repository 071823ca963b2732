import io.apicurio.registry.utils.converter.avro.AvroData;
import io.debezium.embedded.Connect;
import io.debezium.engine.DebeziumEngine;
import java.io.ByteArrayOutputStream;
import java.io.FileReader;
import java.io.IOException;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.util.HexFormat;
import java.util.Map;
import java.util.Properties;
import org.apache.avro.generic.GenericDatumWriter;
import org.apache.avro.io.EncoderFactory;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.json.JsonConverter;

/** Runs Debezium, and writes a line to the file `events` for each message: its topic, and the encodings of its key and its value. */
public class Capture {
    static final JsonConverter WRAPPED = converter(true), BARE = converter(false);
    static final AvroData AVRO = new AvroData(100);

    static JsonConverter converter(boolean hasSchemas) {
        var converter = new JsonConverter();
        converter.configure(Map.of("schemas.enable", hasSchemas, "replace.null.with.default", false), false);
        return converter;
    }

    /** JSON with and without a schema, an Avro schema and an Avro value, in hexadecimal. */
    static String encodings(Schema schema, Object value) throws IOException {
        if (value == null) return "-";
        var avro = AVRO.fromConnectSchema(schema);
        var datum = new ByteArrayOutputStream();
        new GenericDatumWriter<>(avro).write(AVRO.fromConnectData(schema, value), EncoderFactory.get().directBinaryEncoder(datum, null));
        var hex = HexFormat.of();
        return String.join(
                ",",
                hex.formatHex(WRAPPED.fromConnectData("", schema, value)),
                hex.formatHex(BARE.fromConnectData("", schema, value)),
                hex.formatHex(avro.toString().getBytes(StandardCharsets.UTF_8)),
                hex.formatHex(datum.toByteArray()));
    }

    public static void main(String[] arguments) throws IOException {
        var properties = new Properties();
        properties.load(new FileReader("debezium.properties"));
        var out = new PrintStream("events");
        DebeziumEngine.create(Connect.class).using(properties).notifying((events, committer) -> {
            for (var event : events) {
                var message = event.value();
                try {
                    var key = encodings(message.keySchema(), message.key());
                    out.println(message.topic() + " " + key + " " + encodings(message.valueSchema(), message.value()));
                } catch (IOException error) {
                    throw new IllegalStateException(error);
                }
            }
            System.out.println("events were written");
        }).build().run();
        System.exit(1);
    }
}
