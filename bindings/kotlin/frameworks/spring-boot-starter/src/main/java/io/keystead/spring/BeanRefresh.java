package io.keystead.spring;

import java.lang.System.Logger.Level;
import java.util.Set;
import org.springframework.aop.framework.AopInfrastructureBean;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.ConfigurationPropertiesBean;
import org.springframework.boot.context.properties.ConfigurationPropertiesBindingPostProcessor;
import org.springframework.boot.context.properties.bind.BindMethod;
import org.springframework.boot.context.properties.source.ConfigurationPropertyName;
import org.springframework.boot.context.properties.source.ConfigurationPropertySources;
import org.springframework.boot.context.properties.source.ConfigurationPropertyState;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.core.NestedExceptionUtils;

/** Binds the {@code @ConfigurationProperties} beans of a context again, after its environment has changed. */
class BeanRefresh {
    private static final System.Logger LOG = System.getLogger("io.keystead.spring");

    private final ConfigurableApplicationContext context;

    BeanRefresh(ConfigurableApplicationContext context) {
        this.context = context;
    }

    /** Runs once the environment has the stored properties, before any bean exists. */
    void start() {}

    void refresh(Set<String> changed) {
        var factory = context.getBeanFactory();
        for (var name : factory.getBeanNamesForAnnotation(ConfigurationProperties.class)) {
            // A lazy or scoped bean is bound when it is created, and the proxy of a scoped bean has no state.
            var instance = factory.getSingleton(name);
            if (instance == null || instance instanceof AopInfrastructureBean) continue;
            var bean = ConfigurationPropertiesBean.get(context, instance, name);
            if (bean != null && concerns(bean, changed) && isRefreshable(bean)) rebind(bean);
        }
    }

    boolean isRefreshable(ConfigurationPropertiesBean bean) {
        return true;
    }

    /** Gives {@code live} the values of its bound and validated copy. */
    void assign(String name, Object live, WorkingCopy copy) throws Exception {
        copy.publish();
    }

    private static boolean concerns(ConfigurationPropertiesBean bean, Set<String> changed) {
        var prefix = ConfigurationPropertyName.of(bean.getAnnotation().prefix());
        return changed.stream().anyMatch(name -> prefix.isAncestorOf(ConfigurationPropertyName.adapt(name, '.')));
    }

    private void rebind(ConfigurationPropertiesBean bean) {
        if (bean.asBindTarget().getBindMethod() == BindMethod.VALUE_OBJECT) {
            LOG.log(Level.WARNING, "The bean " + bean.getName() + " has no setters, so it keeps its properties until a restart");
            return;
        }
        var binder = context.getBean(ConfigurationPropertiesBindingPostProcessor.class);
        try {
            var prefix = ConfigurationPropertyName.of(bean.getAnnotation().prefix());
            var live = Proxies.unwrap(bean.getInstance());
            var copy = new WorkingCopy(live, prefix, this::hasPropertiesBelow);
            binder.postProcessBeforeInitialization(copy.get(), bean.getName());
            assign(bean.getName(), live, copy);
        } catch (Exception | Error failure) {
            var cause = NestedExceptionUtils.getMostSpecificCause(failure).getMessage();
            LOG.log(Level.ERROR, "The bean " + bean.getName() + " refuses the properties in the store: " + cause, failure);
        }
    }

    private boolean hasPropertiesBelow(ConfigurationPropertyName name) {
        for (var source : ConfigurationPropertySources.get(context.getEnvironment())) {
            if (source.containsDescendantOf(name) == ConfigurationPropertyState.PRESENT) return true;
        }
        return false;
    }
}
